// The copy command. The source and the destination can each be a local directory or a remote server.
#include <kvilt/copy.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/remote/options.hpp>
#ifdef KVILT_TOOL_WITH_ETCD
#include <kvilt/etcd.hpp>
#endif
#ifdef KVILT_TOOL_WITH_REDIS
#include <kvilt/redis.hpp>
#endif

#include "commands.hpp"
#include "progress.hpp"
#include "store.hpp"
#include <cstdlib>
#include <iostream>

namespace tool {

namespace {

using kvilt::Bytes;
using kvilt::Capability;
using kvilt::Errc;
using kvilt::Result;

std::unexpected<kvilt::Error> refuse_copy(Errc code, std::string why) {
    return kvilt::failure(code, "copy", std::move(why));
}

// Adapts a store in a local directory to the backend interface that copy() uses.
class Directory {
    class Backend;

public:
    using PutOptions = kvilt::detail::ExpiringWriteOptions;
    using EraseOptions = kvilt::WriteOptions;
    static constexpr kvilt::Capabilities provides{Capability::ordered_keys,       Capability::scans,
                                                  kvilt::ext::Trait::total_order, Capability::expires,
                                                  kvilt::ext::Trait::deadlines,   Capability::batches};

    explicit Directory(std::unique_ptr<Store> store) : backend_(std::make_unique<Backend>(std::move(store))) {}
    Result<void> close() { return backend_->close(); }

private:
    friend struct kvilt::detail::BackendAccess;

    class Backend {
    public:
        using ReadPoint = kvilt::ext::NoReadPoint;
        using PutOptions = Directory::PutOptions;
        using EraseOptions = Directory::EraseOptions;
        using WriteResult = Result<void>;
        static constexpr kvilt::Capabilities provides = Directory::provides;

        struct ScanCursor {
            void seek(Bytes key) { rows->seek(key); }
            bool next() { return rows->next(); }
            bool prev() { return rows->prev(); }
            Bytes key() const { return rows->key(); }
            Bytes value() const { return rows->value(); }
            kvilt::Cell cell() const { return rows->cell(); }
            Result<void> status() const { return rows->status(); }

            std::unique_ptr<Cursor> rows;
        };

        explicit Backend(std::unique_ptr<Store> store) : store_(std::move(store)) {
            static_assert(kvilt::ext::Backend<Backend>);
        }
        Result<void> close() { return store_->handle().close(); }

        // The key space argument is ignored, because a copy always reads all keys, including the rows of maps and
        // tables.
        ScanCursor cursor(kvilt::Range range, kvilt::ext::ReadAt<ReadPoint>, kvilt::ext::KeySpace) const {
            return {store_->scan(std::move(range))};
        }
        template <class Use>
        Result<bool> read(Bytes key, kvilt::ext::ReadAt<ReadPoint>, Use use) const {
            ScanCursor found{store_->scan(kvilt::between(key, key))};
            if (found.next()) return use(kvilt::ext::Record{.key = key, .cell = found.cell()}), true;
            KVILT_TRY(found.status());
            return false;
        }
        Result<kvilt::ext::RemainingTtl> ttl(Bytes key, kvilt::ext::ReadAt<ReadPoint> at) const {
            kvilt::ext::RemainingTtl left;
            KVILT_TRY(read(key, at, [&](const kvilt::ext::Record& record) {
                left = kvilt::detail::ttl_until(kvilt::ext::DeadlineStamp::read(record.cell),
                                                kvilt::detail::system_time());
            }));
            return left;
        }

        Result<kvilt::Deadline> deadline_of(const PutOptions& options) {
            return options.deadline(kvilt::detail::system_time());
        }
        Result<void> write(Bytes key, std::optional<Bytes> value, kvilt::ext::Always, const auto& options) {
            KVILT_TRY_ASSIGN(deadline, deadline_of(kvilt::detail::as_put_options<PutOptions>(options)));
            const kvilt::ext::DeadlineStamp stamp(deadline);
            kvilt::Batch batch;
            batch.add({.key = key,
                       .cell = value ? kvilt::Cell{.stamp = stamp.bytes(), .value = *value}
                                     : kvilt::Cell{.kind = kvilt::RecordKind::tombstone}});
            return store_->apply(batch);
        }
        Result<void> commit(const kvilt::Batch& batch, kvilt::ext::Always, const kvilt::WriteOptions&) {
            return store_->apply(batch);
        }

        std::shared_ptr<void>& collections_in_use() { return collections_in_use_; }

    private:
        std::unique_ptr<Store> store_;
        std::shared_ptr<void> collections_in_use_{};
    };

    explicit Directory(kvilt::detail::BackendOwner<Backend> backend)
        : backend_(std::move(backend)) {} // for BackendAccess::borrow()

    Result<void> check_usable() const { return {}; }

    kvilt::detail::BackendOwner<Backend> backend_;
};

struct Place {
    std::string scheme{}; // empty for a local directory
    std::vector<std::string> endpoints{};
    std::string prefix{};

    // Parses a directory path, or a URL such as "etcd://10.0.0.1:2379,10.0.0.2:2379/shop/".
    static Place parse(const std::string& text) {
        Place place;
        const std::size_t colon = text.find("://");
        if (colon == text.npos) return place;
        place.scheme = text.substr(0, colon);
        std::string servers = text.substr(colon + 3);
        if (const std::size_t slash = servers.find('/'); slash != servers.npos) {
            place.prefix = servers.substr(slash + 1);
            servers.resize(slash);
        }
        for (std::size_t at = 0; at <= servers.size();) {
            const std::size_t comma = std::min(servers.find(',', at), servers.size());
            place.endpoints.push_back(servers.substr(at, comma - at));
            at = comma + 1;
        }
        return place;
    }
};

// Credentials come from the environment, because other users of the machine can see the command line.
[[maybe_unused]] kvilt::remote::Credentials credentials() {
    const auto variable = [](const char* name) {
        const char* const text = std::getenv(name);
        return std::string(text == nullptr ? "" : text);
    };
    return {.user = variable("KVILT_USER"), .password = variable("KVILT_PASSWORD")};
}

// Creates an LSM store with a WAL. To copy into a different kind of store, create the empty store beforehand.
Result<void> create_if_absent(const std::string& directory, kvilt::detail::engine::StorePermissions permissions) {
    using Empty = kvilt::Store<kvilt::memtable::Art<>, kvilt::log::Written, kvilt::table::Lsm<>>;
    kvilt::FileSystem& files = *kvilt::Environment::system().files;
    KVILT_TRY_ASSIGN(there, files.exists(directory));
    if (there) return {};
    KVILT_TRY(permissions.create_directory(files, directory));
    KVILT_TRY_ASSIGN(store, Empty::open(directory));
    KVILT_TRY(store.close());
    KVILT_TRY_ASSIGN(names, files.list(directory));
    for (const std::string& name : names) permissions.apply_to_file(files, directory + "/" + name);
    return {};
}

// Opens the store named by `text`, calls use(store), and closes it.
template <class Use>
Result<void> with_store(const std::string& text, Access access, Use use) {
    const auto use_and_close = [&](auto store) -> Result<void> {
        const Result<void> used = use(store);
        const Result<void> closed = store.close();
        return used ? closed : used;
    };
    const Place place = Place::parse(text);
    if (place.scheme.empty()) {
        KVILT_TRY_ASSIGN(store, Store::open(text, access));
        return use_and_close(Directory(std::move(store)));
    }
    const auto open = [&]<class S>(std::type_identity<S>) -> Result<void> {
        typename S::Options options{.endpoints = place.endpoints, .prefix = place.prefix, .credentials = credentials()};
        if constexpr (requires { options.allow_eviction; }) options.allow_eviction = access == Access::read;
        KVILT_TRY_ASSIGN(store, S::open(options));
        return use_and_close(std::move(store));
    };
#ifdef KVILT_TOOL_WITH_ETCD
    if (place.scheme == "etcd") return open(std::type_identity<kvilt::remote::Etcd>());
#endif
#ifdef KVILT_TOOL_WITH_REDIS
    if (place.scheme == "redis") return open(std::type_identity<kvilt::remote::Redis>());
#endif
    static_cast<void>(open);
    if (place.scheme == "etcd" || place.scheme == "redis")
        return refuse_copy(Errc::invalid_argument, "cannot connect to " + text + ": the tool was built without the " +
                                                       place.scheme + " component");
    return refuse_copy(Errc::invalid_argument,
                       "a store must be a directory, etcd://HOST:PORT/PREFIX or redis://HOST:PORT/PREFIX");
}

} // namespace

Result<void> copy(const std::string& from, const std::string& to) {
    const kvilt::FileSystem& files = *kvilt::Environment::system().files;
    if (const auto id = files.identify(from); id && kvilt::detail::yields(files.identify(to), *id))
        return kvilt::failure(kvilt::Errc::invalid_argument, "copy",
                              "the source and the destination are the same store");
    return with_store(from, Access::read, [&](auto& source) -> Result<void> {
        if (Place::parse(to).scheme.empty()) KVILT_TRY(create_if_absent(to, {files, from}));
        return with_store(to, Access::write, [&](auto& target) -> Result<void> {
            Progress progress;
            const auto show = [&](const kvilt::CopyProgress& done) { progress.count(done.entries); };
            KVILT_TRY_ASSIGN(copied, kvilt::copy(source, target, {.on_progress = show}));
            progress.end();
            std::cout << "copied " << copied.entries << (copied.entries == 1 ? " entry\n" : " entries\n");
            return {};
        });
    });
}

} // namespace tool
