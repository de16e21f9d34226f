// The durable LSM compositions.
#include "kvilt.hpp"

namespace bench {

namespace {

std::unique_ptr<Engine> open_compressed(const EngineOptions& options) {
#ifdef KVILT_BENCH_ZSTD
    if (options.zstd) return open_lsm_zstd(options);
#endif
#ifdef KVILT_BENCH_LZ4
    if (!options.zstd) return open_lsm_lz4(options);
#endif
    throw std::runtime_error(options.zstd ? "--zstd needs libzstd-dev: install it and configure again"
                                          : "--compressed needs liblz4-dev: install it and configure again");
}

std::unique_ptr<Engine> open_many(const EngineOptions& options) {
    if (options.purpose == Purpose::expiry) return open_lsm_expiry(options);
    return options.compressed || options.zstd ? open_compressed(options) : open_lsm_many(options);
}

std::unique_ptr<Engine> open_cached(const EngineOptions& options) {
    return options.compressed || options.zstd ? open_compressed(options) : open_lsm_cached(options);
}

} // namespace

std::vector<Candidate> kvilt_lsm_candidates() {
    Candidate many{
        .description = kvilt_description(
            "kvilt-lsm",
            "memtable::Art<threads::Many>, log::Mapped, table::Lsm<reads::Mapped>, all options as they come; "
            "compressed: table::Lsm<compression::Lz4, reads::Cached>, cache larger than data"),
        .open = open_many};
    many.description.expiry = true;
    many.description.loads = true;
    Candidate one{.description = kvilt_description("kvilt-lsm-one", "the same with threads::One; never compressed"),
                  .open = open_lsm_one};
    one.description.threads = false;
    Candidate cached{.description = kvilt_description("kvilt-lsm-cached", "the first with table::Lsm<reads::Cached>, "
                                                                          "cache larger than data, or half of memory"),
                     .open = open_cached};
    cached.description.by_name = true;
    Candidate map{.description = kvilt_description("kvilt-map", "a Map<std::string, std::string> in kvilt-lsm"),
                  .open = open_lsm_map};
    map.description.by_name = true;
    return {many, one, cached, map};
}

} // namespace bench
