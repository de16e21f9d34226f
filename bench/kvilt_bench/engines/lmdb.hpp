// LMDB: errors, values and transactions.
#pragma once

#include "all.hpp"
#include <lmdb.h>
#include <memory>
#include <stdexcept>
#include <utility>

namespace bench::lmdb {

inline void must(int code) {
    if (code != MDB_SUCCESS) throw std::runtime_error(std::string("LMDB: ") + ::mdb_strerror(code));
}

inline MDB_val val(Bytes bytes) { return {bytes.size(), const_cast<char*>(bytes.data())}; }
inline Bytes bytes(const MDB_val& val) { return {static_cast<const char*>(val.mv_data), val.mv_size}; }

// Aborts the transaction at the end unless it was committed.
class WriteTransaction {
public:
    explicit WriteTransaction(MDB_env* env) { must(::mdb_txn_begin(env, nullptr, 0, &txn_)); }
    WriteTransaction(const WriteTransaction&) = delete;
    WriteTransaction& operator=(const WriteTransaction&) = delete;
    ~WriteTransaction() {
        if (txn_ != nullptr) ::mdb_txn_abort(txn_);
    }

    MDB_txn* txn() const { return txn_; }
    void put(MDB_dbi dbi, Bytes key, Bytes value, unsigned flags = 0) const {
        MDB_val put_key = val(key);
        MDB_val put_value = val(value);
        must(::mdb_put(txn_, dbi, &put_key, &put_value, flags));
    }
    // `duplicate` selects one of the key's values in a database with MDB_DUPSORT.
    void erase(MDB_dbi dbi, Bytes key, Bytes duplicate = {}) const {
        MDB_val erased_key = val(key);
        MDB_val erased_value = val(duplicate);
        must(::mdb_del(txn_, dbi, &erased_key, duplicate.empty() ? nullptr : &erased_value));
    }
    void commit() { must(::mdb_txn_commit(std::exchange(txn_, nullptr))); }

private:
    MDB_txn* txn_ = nullptr;
};

// Sees the newest state while it lives. Renewing the transaction allocates nothing.
class ReadTransaction {
public:
    explicit ReadTransaction(MDB_txn* txn) : txn_(txn) { must(::mdb_txn_renew(txn_)); }
    ReadTransaction(const ReadTransaction&) = delete;
    ReadTransaction& operator=(const ReadTransaction&) = delete;
    ~ReadTransaction() { ::mdb_txn_reset(txn_); }

private:
    MDB_txn* txn_;
};

std::unique_ptr<RowSession> rows(MDB_env* env);
std::unique_ptr<TransactionSession> transactions(MDB_env* env, MDB_dbi dbi);
std::unique_ptr<SeriesSession> series(MDB_env* env, MDB_dbi dbi);
std::unique_ptr<ExpirySession> expiry(MDB_env* env, MDB_dbi dbi);

} // namespace bench::lmdb
