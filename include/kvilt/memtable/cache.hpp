// The memtable of caches: a hash table that marks the records that are read. docs/policies/memtable.md
#pragma once

#include <kvilt/detail/memtable/hash_index.hpp>
#include <kvilt/memtable/options.hpp>

namespace kvilt::memtable {

// CLOCK eviction, whose hand is the segment that the cleaner reclaims next: find() sets the mark of a record, and
// second_chance() says whether it is set and clears it; the cleaner copies marked records on and drops the others. A
// key keeps its mark when it is overwritten. The index itself evicts nothing.
// Provides: evicting (threads_many with threads::Many). Needs: nothing.
template <ThreadsTag Tag = threads::One>
struct Cache {
    using Threads = Tag;
    using Options = memtable::Options;

    static constexpr Slot slot = Slot::memtable;
    static constexpr std::string_view name = "memtable::Cache";
    static constexpr std::string_view format = "";
    static constexpr Capabilities provides =
        Capabilities{Capability::evicting} | (Tag::many ? Capabilities{Capability::threads_many} : Capabilities{});
    static constexpr Capabilities needs{};
    static Result<void> validate(const Options& options) { return validate_options(options); }

    class Index : public detail::HashIndex<Threads, true> {
    public:
        Index(const Options&, Epochs<Threads>& epochs) : detail::HashIndex<Threads, true>(epochs) {}

        // For the writer, before it reclaims the segment of `head`: whether to copy the record to a new place. False if
        // `head` is no longer the newest record of its key.
        bool second_chance(LogRecord* head) { return this->test_and_clear_mark(head); }

    private:
        using detail::HashIndex<Threads, true>::test_and_clear_mark;
    };
};

} // namespace kvilt::memtable
