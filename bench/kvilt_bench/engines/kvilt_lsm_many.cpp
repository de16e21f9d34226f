// The durable LSM store for many threads.
#include <kvilt/bulk_load.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/table/lsm.hpp>

#include "kvilt.hpp"

namespace bench {

namespace {

using Lsm = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped,
                         kvilt::table::Lsm<kvilt::reads::Mapped>>;

class KviltLoad final : public LoadSession {
public:
    explicit KviltLoad(Lsm& store) : load_(store) {}
    void put(Bytes key, Bytes value) override { load_.put(key, value); }
    void commit() override { must(load_.commit()); }

private:
    kvilt::BulkLoad<Lsm> load_;
};

class LoadingEngine final : public KviltEngine<Lsm> {
public:
    using KviltEngine::KviltEngine;
    std::unique_ptr<LoadSession> load(bool) override { return std::make_unique<KviltLoad>(store()); }
};

} // namespace

std::unique_ptr<Engine> open_lsm_many(const EngineOptions& options) { return open_kvilt<Lsm, LoadingEngine>(options); }

} // namespace bench
