// expect: kvilt: a log policy's Writer needs `kvilt::Result<void> flush()`
#include <kvilt/log/file_log.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

struct NoFlush : ext::FileLog {
    static constexpr std::string_view name = "NoFlush";
    static constexpr Capabilities provides{Capability::durable, Capability::syncs};
    struct Writer {
        Writer(File& file, std::size_t offset);
        Result<void> append(Bytes bytes);
        Result<void> sync() const;
    };
};

using Refused = assemble<NoFlush>;
