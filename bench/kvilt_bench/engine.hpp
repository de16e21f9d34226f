// The interface of a store that is measured, kvilt or another one: all calls that the workloads need.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace bench {

using kvilt::Bytes;

struct Entry {
    Bytes key{};
    Bytes value{};
};

// Totals of a scan. Every entry is added, so that each engine has to read all of them.
struct ScanTotals {
    std::uint64_t entries = 0;
    std::uint64_t bytes = 0;
    std::uint64_t tails = 0; // sum of the last bytes of all keys and values

    void add(Bytes key, Bytes value) noexcept {
        ++entries;
        bytes += key.size() + value.size();
        tails += static_cast<unsigned char>(key.back()) + static_cast<unsigned char>(value.back());
    }
};

enum class Direction : std::uint8_t { forward, reverse };

// The access of one thread to an engine. The description of the engine says how durable its writes are. Errors throw.
class Session {
public:
    Session() = default;
    Session(const Session&) = delete;
    Session& operator=(const Session&) = delete;
    virtual ~Session() = default;

    virtual void put(Bytes key, Bytes value) = 0;
    // The write survives power loss once the call has returned.
    virtual void put_synced(Bytes key, Bytes value) = 0;
    // Atomic if the engine supports that.
    virtual void put_batch(std::span<const Entry> entries) = 0;
    virtual void remove(Bytes key) = 0;

    // Returns whether the key was found. `value` is a string that the caller uses again and again.
    virtual bool get(Bytes key, std::string& value) = 0;
    // Returns how many keys were found; the values of the others stay unchanged. Uses the engine's own call for many
    // keys if it has one.
    virtual std::size_t get_many(std::span<const Bytes> keys, std::span<std::string> values) {
        std::size_t found = 0;
        for (std::size_t n = 0; n < keys.size(); ++n) found += get(keys[n], values[n]);
        return found;
    }

    // Reads at most `count` entries in order, beginning with the first one at or after `from`; in reverse, with the
    // last one at or before it. An empty `from` means the very first or last entry. Only for engines that keep keys in
    // order.
    virtual void scan(Bytes from, Direction direction, std::size_t count, ScanTotals& sum) = 0;
};

// Adds many entries together: all of them are in the store when commit() returns, and survive power loss, or none are.
class LoadSession {
public:
    LoadSession() = default;
    LoadSession(const LoadSession&) = delete;
    LoadSession& operator=(const LoadSession&) = delete;
    virtual ~LoadSession() = default;

    virtual void put(Bytes key, Bytes value) = 0;
    virtual void commit() = 0;
};

// A second, read-only instance of a store that is open for writing. It sees new commits only after refresh().
class Secondary {
public:
    Secondary() = default;
    Secondary(const Secondary&) = delete;
    Secondary& operator=(const Secondary&) = delete;
    virtual ~Secondary() = default;

    virtual void refresh() = 0;
    virtual bool get(Bytes key, std::string& value) = 0;
};

// See collections.hpp.
class TransactionSession;
class RowSession;
class DocumentSession;
class TicketSession;
class ExpirySession;
class SeriesSession;

// An open store in a directory of its own. It must outlive its sessions.
class Engine {
public:
    Engine() = default;
    Engine(const Engine&) = delete;
    Engine& operator=(const Engine&) = delete;
    virtual ~Engine() = default; // closes the store cleanly

    // Several threads may call this and use their sessions at the same time, if the description says so.
    virtual std::unique_ptr<Session> session() = 0;
    // Throws unless the description says that the engine has it. `in_order` says whether the keys will ascend.
    virtual std::unique_ptr<LoadSession> load(bool in_order);
    virtual std::unique_ptr<Secondary> secondary();
    // These also throw unless the store was opened for the matching purpose.
    virtual std::unique_ptr<TransactionSession> transactions();
    virtual std::unique_ptr<RowSession> rows();
    virtual std::unique_ptr<DocumentSession> documents();
    virtual std::unique_ptr<TicketSession> tickets();
    virtual std::unique_ptr<ExpirySession> expiry();
    virtual std::unique_ptr<SeriesSession> series();

    // Returns when the engine has finished its background work, so that reads find the store as it is in the long run.
    virtual void wait_until_idle() = 0;
    // Like wait_until_idle(), but asks for nothing, not even a flush.
    virtual void wait_for_background_work() {}
    // Brings the store into its best state for reads, if the engine has a call for that.
    virtual void compact() { wait_until_idle(); }

    // The cheapest way to read a single key from a store that was just opened.
    virtual bool get_once(Bytes key, std::string& value) { return session()->get(key, value); }
    // The size of the block cache as the engine reports it, or 0 if it has none.
    virtual std::size_t reported_cache_bytes() { return 0; }
};

// What a store is opened for. Some engines have stores of their own for each.
enum class Purpose : std::uint8_t { keys, collections, rows, expiry };

struct EngineOptions {
    std::string directory{}; // must exist; its content stays when the store is opened again
    std::size_t entries = 0; // expected number of entries; some engines size a table or a map by it
    std::size_t value_bytes = 0;
    std::size_t memory_bytes_max = 0; // 0: more memory than the data need
    std::size_t cache_bytes_max = 0;  // overrides the size of the block cache, which then also holds filters
    bool compressed = false;
    bool zstd = false; // takes precedence over `compressed`
    Purpose purpose = Purpose::keys;
};

// What the output says about an engine.
struct Description {
    std::string name{};        // for the command line and for tables: "kvilt-lsm", "rocksdb"
    std::string version{};     // version of the linked library
    std::string settings{};    // which settings were changed, in one sentence
    std::string after_kill{};  // which puts survive a killed process
    std::string after_power{}; // which puts survive power loss without a sync
    std::string warning{};     // for example "built with assertions"; empty if there is none
    bool ours = false;
    bool ordered = true;
    bool threads = true; // several threads may have sessions
    bool transactions = false;
    bool rows = false;
    bool relational = false; // maintains multi-valued indexes and assigns ids
    bool upkeep = false;     // has time series, and erases and migrates rows in bulk
    bool secondaries = false;
    bool expiry = false;
    bool loads = false;
    bool durable = true;  // whether the store can be reopened
    bool by_name = false; // measured only if the user names it
};

struct Candidate {
    Description description{};
    std::function<std::unique_ptr<Engine>(const EngineOptions&)> open{};
};

// All engines that were found when the program was configured, kvilt first. Each has its own file in engines/.
std::vector<Candidate> candidates();

} // namespace bench
