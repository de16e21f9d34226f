// The hash stores in memory.
#include <kvilt/memtable/hash.hpp>

#include "kvilt.hpp"

namespace bench {

namespace {

template <class Threads>
Candidate hash_store(std::string name, std::string settings) {
    Description description = kvilt_description(std::move(name), std::move(settings));
    description.after_kill = description.after_power = "nothing";
    description.ordered = description.durable = false;
    description.threads = Threads::many;
    description.by_name = true;
    return {description, [](const EngineOptions&) -> std::unique_ptr<Engine> {
                return std::make_unique<KviltEngine<kvilt::Store<kvilt::memtable::Hash<Threads>>>>();
            }};
}

} // namespace

std::vector<Candidate> kvilt_memory_candidates() {
    return {hash_store<kvilt::threads::Many>("kvilt-hash", "memtable::Hash<threads::Many> without a log"),
            hash_store<kvilt::threads::One>("kvilt-hash-one", "the same with threads::One")};
}

} // namespace bench
