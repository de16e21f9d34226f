// RocksDB: errors and values.
#pragma once

#include "all.hpp"
#include <memory>
#include <rocksdb/utilities/optimistic_transaction_db.h>
#include <stdexcept>

namespace bench::rocks {

inline void must(const rocksdb::Status& status) {
    if (!status.ok()) throw std::runtime_error("RocksDB: " + status.ToString());
}

inline rocksdb::Slice slice(Bytes bytes) { return {bytes.data(), bytes.size()}; }
inline Bytes bytes(const rocksdb::Slice& slice) { return {slice.data(), slice.size()}; }

std::unique_ptr<LoadSession> load(rocksdb::DB& db, const std::string& directory, bool in_order);
std::unique_ptr<RowSession> rows(rocksdb::DB& db);
std::unique_ptr<TransactionSession> transactions(rocksdb::OptimisticTransactionDB& db);

} // namespace bench::rocks
