// Fuzzes the bookkeeping of rings: the records from which replicas recover, the KVILT-* files, the extensions of the
// manifest and the file list of a mirror's backup. The target edits one of these, and then uses and destroys the ring.
// Any call may fail, but a key that all replicas had keeps its value.
#include <kvilt/destroy.hpp>
#include <kvilt/detail/ring/leader/catch_up_chunk.hpp>

#include "input.hpp"
#include "rings.hpp"
#include <array>

namespace {

using namespace kvilt;
using namespace std::chrono_literals;
using fuzz::Kind;
using fuzz::require;
using fuzz::Ring;
using kvilt::testing::MemoryWorld;
namespace coding = kvilt::detail::coding;
namespace engine = kvilt::detail::engine;
namespace ring = kvilt::detail::ring;
using World = std::unique_ptr<MemoryWorld>;

// ---- The valid states

constexpr NodeId laggard{2};
constexpr int missed_keys = 8;
const std::string missed_value(300, 'v'); // several pages of a catch-up

std::string missed_key(int number) { return "missed-" + std::to_string(number); }

// A closed ring in which one node has missed every kind of write. Node 0 has moved to disk 3, which began group 1.
World lagging(Kind kind) {
    World world(new MemoryWorld({.capacity_bytes = 1_GiB, .file_bytes_max = 4_MiB}));
    world->files().create_directory("/other").value();
    world->replace("/other/file", "must not change").value();
    const auto store = Ring::open(*world, kind).value();
    require(store->put("settled", "value") && store->put("erased", "value"));
    if (kind != Kind::pairs) require(store->stop(NodeId{0}) && store->replace(NodeId{0}, Ring::disk(3)));
    require(store->repair() && store->stop(laggard));
    require(store->erase("erased") && store->put("expires", "value", 1min));
    for (int n = 0; n < missed_keys; ++n) require(store->put(missed_key(n), missed_value));
    require(store->close());
    return world;
}

// A mirror that was killed at a point from which its catch-up can resume.
World catching_up(const MemoryWorld& from) {
    const World world = from.kill();
    std::vector<World> points;
    world->on_call([&](const kvilt::testing::Call& call) {
        if (call.done && call.kind == kvilt::testing::CallKind::write && call.path.starts_with("/disk2"))
            points.push_back(world->kill());
    });
    require(Ring::open(*world, Kind::mirror).value()->repair());
    for (World& point : points) {
        std::size_t bytes = 0;
        Ring::edit_node(*point, Kind::mirror, laggard.number, [&](const ring::NodeEngine& node) {
            node.view(ring::StoredKey::own("log/1-resume"), [&](Bytes value) { bytes = value.size(); }).value();
            return ring::EngineBatch();
        });
        if (bytes > ring::Position::bytes) return std::move(point);
    }
    return require(false), nullptr;
}

// Only the backup of a mirror.
World backed_up(const MemoryWorld& from) {
    World world = from.kill();
    Backups backups("/backups", world->environment());
    require(Ring::open(*world, Kind::mirror).value()->back_up(backups));
    destroy("/store", {.environment = world->environment()}).value();
    require(world->contents("/backups/000001/FILES").value().starts_with("kvilt backup 2"));
    return world;
}

// ---- Using a ring

void use(MemoryWorld& world, Kind kind, bool intact, bool rebuilds) {
    const fuzz::Checker check{intact};
    if (const auto opened = Ring::open(world, kind); check(opened.ok())) {
        Ring& store = **opened;
        const auto is_absent = [&](Bytes key) { return !store.get(key).value_or(std::optional(std::string())); };
        const auto read = [&] {
            if (const auto value = store.get("settled"); check(value.ok())) require(*value == "value");
            check(store.get(missed_key(missed_keys - 1)).value_or(std::nullopt) == missed_value);
            check(is_absent("erased"));
        };
        read();
        check(store.put("new", "value", 1h));
        world.clock().advance(2min);
        for (int step = 0; step < 20 && store.maintain();) ++step;
        check(store.repair());
        if (rebuilds) check(store.rebuild(laggard));
        check(store.is_healthy());
        check(store.stop(NodeId{0}));
        read();
        check(is_absent("expires"));
        check(store.close());
    }
    DestroyOptions options{.environment = world.environment()};
    if (kind == Kind::pairs) options.node_directories = {Ring::disk(3), Ring::disk(1), Ring::disk(2)};
    check(destroy("/store", options).ok());
    require(world.contents("/other/file") == "must not change");
}

// ---- Edits

using Names = std::vector<const char*>;
const Names recovery_records{"peers", "clock", "witness",  "unsettled", "listed",
                             "swept", "marks", "unlogged", "log/1",     "log/1-resume"};
const Names absence_records{"missed", "mounts"};
const Names commit_records{"committed/1", "committed/0", "committed/2"};

// The metadata records come first, then the time of each hint, then the keys and values of the logs and indexes.
ring::EngineBatch edit_records(fuzz::Input input, const Names& names, const ring::NodeEngine& node) {
    struct Stored {
        std::string key{}, value{}, time{}, stamp{};
        bool operator==(const Stored&) const = default;
    };
    std::vector<Stored> before;
    for (const char* name : names) {
        before.push_back({std::string(Bytes(ring::StoredKey::own(name)))});
        node.view(before.back().key, [&](Bytes value) { before.back().value = value; }).value();
    }
    const auto add = [&](const kvilt::detail::Record& record) -> Result<void> {
        const std::string stamp(record.cell.stamp), time = stamp.substr(0, 8);
        before.push_back({std::string(record.key), std::string(record.cell.value), time, stamp.substr(time.size())});
        return {};
    };
    for (const Range& range : {Range{"\2", "\3"}, Range{"\4", "\x08"}})
        if (&names == &recovery_records) node.scan(range, add).value();

    std::vector<Stored> after = before;
    std::vector<std::string*> targets;
    for (Stored& record : after) {
        if (record.key >= "\4") targets.push_back(&record.key);
        targets.push_back(record.stamp.empty() ? &record.value : &record.time);
    }
    input.edit(targets);
    ring::EngineBatch batch;
    for (std::size_t n = 0; n < after.size(); ++n) {
        Stored& record = after[n];
        if (record == before[n]) continue;
        batch.remove(before[n].key);
        record.time.resize(before[n].time.size());
        if (record.key == before[n].key || record.key >= "\4")
            batch.add(record.key, {.stamp = record.time + record.stamp, .value = record.value});
    }
    return batch;
}

void edit_file(fuzz::Input& input, MemoryWorld& world, const std::string& path) {
    std::string bytes = world.contents(path).value();
    const bool is_list = path.ends_with("FILES"), is_history = path.ends_with("DIRECTORIES");
    bytes.resize(is_list ? bytes.rfind("end ") : bytes.size() - (is_history ? 8 : 0));
    input.edit(std::array{&bytes});
    const unsigned long long checksum = ext::checksum64(bytes, 0);
    if (is_history) coding::append(bytes, checksum);
    if (char end[32]; is_list && std::snprintf(end, sizeof end, "end %016llx\n", checksum) > 0) bytes += end;
    world.replace(path, bytes).value();
}

// Appends an edit with the formats, such as the ring's ID, and with the fields of version 4.
void edit_manifest(fuzz::Input& input, MemoryWorld& world, const std::string& directory) {
    const engine::Manifest manifest = engine::Manifest::read(world.environment(), directory).value();
    const std::string none(8, '\0');
    engine::Formats fields{{"required/read", none}, {"required/write", none}, {"extension/name", "value"}};
    for (const auto& [slot, format] : manifest.state().formats) fields.emplace_back("format/" + slot, format);
    std::vector<std::string*> targets;
    for (auto& field : fields) targets.push_back(&field.second);
    input.edit(targets);

    engine::EditEncoder edit;
    for (const auto& [name, value] : fields) edit.add(name, value);
    const std::uint32_t number = engine::parse_current(world.contents(directory + "/CURRENT").value()).value();
    const ext::LogPosition at{number, static_cast<std::uint32_t>(manifest.bytes())};
    char* const frame = reinterpret_cast<char*>(edit.words.data());
    seal_frame(frame, manifest.identity(), at, at, ext::FrameKind::records, edit.bytes() - ext::Frame::header_bytes);
    const auto file = world.files().open(directory + "/" + engine::manifest_name(number), OpenMode::write).value();
    file->write_at(at.offset, {frame, edit.bytes()}).value();
    if (fields[0].second.size() == none.size() && fields[0].second != none)
        require(!engine::Manifest::read(world.environment(), directory));
}

// Returns false if the restore fails.
bool edit_backup(fuzz::Input& input, MemoryWorld& world, std::size_t part) {
    if (part >= 4) edit_file(input, world, "/backups/000001/FILES");
    Backups backups("/backups", world.environment());
    if (!backups.restore("/store")) return false;
    const std::string directory = part == 3 ? "/store" : "/store/node-" + std::to_string(part);
    if (part < 4) edit_file(input, world, directory + "/KVILT-RESTORED");
    return true;
}

// The messages of a catch-up never leave the process, so this calls their decoders.
void edit_messages(fuzz::Input& input) {
    ring::CatchUpRequest request{.token = 1, .log_from = ring::log_entry_after(5), .wanted = {.keys = {"a", "c"}}};
    request.wanted.ranges.add("b", "d");
    request.wanted.ranges.add("f", "h");
    std::string rest = request.encode(), cells;
    ring::Patch::append_item(cells, "b", {.value = "d"});
    ring::Patch::append_item(cells, "c", {.stamp = "stamp", .value = "value"});
    std::string chunk = ring::CatchUpChunk{.rest = rest, .cells = cells}.encode();
    input.edit(std::array{&rest, &cells, &chunk});

    if (const auto decoded = ring::CatchUpChunk::decode(chunk)) {
        const std::string again = decoded->encode();
        require(again.size() <= chunk.size() && ring::CatchUpChunk::decode(again).value().encode() == again);
    }
    if (const auto decoded = ring::CatchUpRequest::decode(rest)) {
        const std::string again = decoded->encode();
        require(again.size() <= rest.size() && ring::CatchUpRequest::decode(again).value().encode() == again);
    }
    ring::Patch patch;
    (void)patch.add_items(cells, request.wanted.ranges, [](const Cell&) { return true; });
    for (const auto& cell : patch.cells) require(request.wanted.ranges.contains(cell.first));
}

} // namespace

// The first byte chooses the state, and the second the part of it to edit. Adding 8 to it selects the commit records.
int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    enum State : std::uint8_t { leaderless, mirror, interrupted, backup, pairs, messages };
    static const World lagging_mirror = lagging(Kind::mirror);
    static const World valid[]{lagging(Kind::leaderless), lagging_mirror->kill(), catching_up(*lagging_mirror),
                               backed_up(*lagging_mirror), lagging(Kind::pairs)};
    fuzz::Input input(data, size);
    const std::size_t state = input.number(1) % (messages + 1), choice = input.number(1), part = choice % 8;
    if (state == messages) return edit_messages(input), 0;
    const bool intact = input.empty(), edits_absences = state != backup && part == 4;
    const Kind kind = state == leaderless ? Kind::leaderless : state == pairs ? Kind::pairs : Kind::mirror;
    const World world = valid[state]->kill();
    if (state == backup) {
        if (!edit_backup(input, *world, part)) return require(!intact), 0;
    } else if (part < 5) { // one node, or the same edits on all
        const bool edits_commits = choice % 16 >= 8 && kind != Kind::leaderless;
        const Names& names = edits_commits ? commit_records : edits_absences ? absence_records : recovery_records;
        for (std::size_t node = 0; node < 3; ++node)
            if (part == node || part >= 3)
                Ring::edit_node(*world, kind, node + 1, std::bind_front(edit_records, input, std::cref(names)));
    } else if (part == 5 && kind != Kind::pairs) {
        edit_file(input, *world, "/store/KVILT-DIRECTORIES");
    } else {
        edit_manifest(input, *world, part == 6 ? "/store" : Ring::disk(1));
    }
    use(*world, kind, intact, /*rebuilds=*/edits_absences);
    return 0;
}
