// The quick suite compiles this file with KVILT_TEST_ONLY_DISK, and does not link the other stores.
#include "every_store.hpp"

#include "../unit/env/temporary_directory.hpp"
#include "open.hpp"
#include <algorithm>
#include <map>
#include <optional>
#include <stdexcept>

#ifdef KVILT_TEST_POSTGRES
#include "../remote/postgres/postgres_servers.hpp"
#endif

namespace databases {

using namespace kvilt;
using testing::MemoryWorld;

namespace {

struct NamedKind {
    Kind kind;
    const char* name;
};

constexpr NamedKind linked_kinds[] = {
    {disk, "disk"},
#ifndef KVILT_TEST_ONLY_DISK
    {shards, "shards"},
    {mirrored, "mirrored"},
#endif
#ifdef KVILT_TEST_POSTGRES
    {postgres, "postgres"},
#endif
};

bool can_run([[maybe_unused]] Kind kind) {
#ifdef KVILT_TEST_POSTGRES
    if (kind == postgres) return has_postgres_uri();
#endif
    return true;
}

Database open_local(Kind kind, const std::string& directory, const DatabaseOptions& options) {
    if (kind == disk) return Database::open(directory, options).value();
#ifndef KVILT_TEST_ONLY_DISK
    if (kind == shards) return open_shards(directory, options).value();
    if (kind == mirrored) return open_mirrored(directory, options).value();
#endif
    throw std::logic_error("PostgreSQL has no files and no DatabaseOptions: use TEST_CASE_ON(local, ...)");
}

} // namespace

struct Site::Parts {
    TemporaryDirectory directory{};
    std::optional<MemoryWorld> world{};
    std::map<std::string, std::string> tables{}; // by the name of the store
};

Site::Site(Kind kind) : kind_(kind), parts_(std::make_unique<Parts>()) {}
Site::~Site() = default;

Database Site::open(const std::string& name) {
#ifdef KVILT_TEST_POSTGRES
    if (kind_ == postgres)
        return open_postgres({.uri = postgres_uri(),
                              .table = parts_->tables.try_emplace(name, new_table()).first->second,
                              .request_timeout = patience,
                              .clock = parts_->world ? &parts_->world->clock() : nullptr})
            .value();
#endif
    return open(name, {});
}

Database Site::open(const std::string& name, DatabaseOptions options) {
    if (parts_->world) return open_in(*parts_->world, name, std::move(options));
    return open_local(kind_, parts_->directory / name.c_str(), options);
}

Database Site::open_in(MemoryWorld& world, const std::string& name, DatabaseOptions options) const {
    const Environment environment = world.environment();
    options.environment = &environment;
    return open_local(kind_, name, options);
}

MemoryWorld& Site::simulate() { return parts_->world ? *parts_->world : parts_->world.emplace(); }

void run_on(unsigned kinds, void (*test)(Site&)) {
    const char* const chosen = std::getenv("KVILT_STORE");
    const auto is_chosen = [&](const NamedKind& one) { return chosen == nullptr || Bytes(chosen) == one.name; };
    REQUIRE_MESSAGE(std::ranges::any_of(linked_kinds, is_chosen),
                    "KVILT_STORE must be disk, shards, mirrored or postgres, and this program must have that store");
    for (const NamedKind& one : linked_kinds) {
        if (!is_chosen(one)) continue;
        if ((kinds & one.kind) == 0 || !can_run(one.kind)) {
            if (chosen != nullptr) MESSAGE("skipped on ", std::string(chosen));
            continue;
        }
        SUBCASE(one.name) {
            Site site(one.kind);
            test(site);
        }
    }
}

} // namespace databases
