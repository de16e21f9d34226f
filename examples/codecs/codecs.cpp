// The recipes of docs/guides/codecs.md that need no other library: private members, custom codecs, UUIDs, descending
// and case-insensitive keys, paths, dates and byte spans.
#include <kvilt/codec/byte_span.hpp>
#include <kvilt/codec/calendar.hpp>
#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/codec/path.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include "../expect.hpp"
#include <algorithm>
#include <charconv>
#include <cstring>

// ---- private members

#include <boost/hana/adapt_struct.hpp>

class Account {
public:
    Account() = default;
    explicit Account(std::string owner) : owner_(std::move(owner)) {}

    void deposit(std::int64_t cents) { cents_ += cents; }
    std::int64_t cents() const { return cents_; }

private:
    friend struct boost::hana::accessors_impl<Account>;

    std::string owner_;
    std::int64_t cents_ = 0;
};

BOOST_HANA_ADAPT_STRUCT(Account, owner_, cents_);

void store_private_members(kvilt::Database& db) {
    auto accounts = kvilt::Map<int, Account>::open(db, "accounts").value();
    accounts.put(1, Account("ann")).value();
    accounts.update(1, [](Account& account) { account.deposit(120); }).value();
    expect(accounts.get(1).required().cents() == 120, "a class with private members can be stored");
}

// ---- a value codec

struct Color {
    std::uint32_t rgb = 0;
};

template <>
struct kvilt::ValueCodec<Color> {
    static constexpr std::string_view schema = "hex color 1";

    static void append(std::string& to, const Color& color) {
        char digits[8];
        to.append(digits, std::to_chars(digits, digits + sizeof digits, color.rgb, 16).ptr);
    }
    static Result<Color> decode(Bytes bytes) {
        Color color;
        const auto [end, error] = std::from_chars(bytes.data(), bytes.data() + bytes.size(), color.rgb, 16);
        if (error == std::errc() && end == bytes.data() + bytes.size()) return color;
        return failure(Errc::incompatible, "decode color", "not a hexadecimal number");
    }
};

void use_a_value_codec(kvilt::Database& db) {
    db.put("sky", Color{0x87ceeb}).value();
    expect(db.get("sky").value() == "87ceeb", "a value codec chooses the stored bytes");
    expect(db.get<Color>("sky").required().rgb == 0x87ceeb, "and decodes them");
    db.put("sky", "blue").value();
    expect(db.get<Color>("sky").error() == kvilt::Errc::incompatible, "or rejects them");
}

// ---- a key codec

class Version {
public:
    Version() = default;
    Version(std::uint16_t release, std::uint16_t patch) : numbers_(release, patch) {}

    std::pair<std::uint16_t, std::uint16_t> numbers() const { return numbers_; }

private:
    std::pair<std::uint16_t, std::uint16_t> numbers_;
};

template <>
struct kvilt::KeyCodec<Version> {
    static constexpr std::string_view schema = "version 1";
    using Numbers = KeyCodec<std::pair<std::uint16_t, std::uint16_t>>;

    static void append(std::string& to, const Version& version) { Numbers::append(to, version.numbers()); }
    static Result<Version> decode(Bytes bytes) {
        KVILT_TRY_ASSIGN(numbers, Numbers::decode(bytes));
        return Version(numbers.first, numbers.second);
    }
};

void use_a_key_codec(kvilt::Database& db) {
    auto notes = kvilt::Map<Version, std::string>::open(db, "notes").value();
    notes.put(Version(1, 10), "tenth").value();
    notes.put(Version(1, 9), "ninth").value();
    expect(notes.query().first().required().first.numbers().second == 9, "version 1.9 sorts before version 1.10");
}

// ---- UUIDs

#include <boost/uuid/uuid.hpp>

struct UuidCodec {
    static constexpr std::string_view schema = "uuid";

    static void append(std::string& to, const boost::uuids::uuid& id) { to.append(id.begin(), id.end()); }
    static kvilt::Result<boost::uuids::uuid> decode(kvilt::Bytes bytes) {
        boost::uuids::uuid id{};
        if (bytes.size() != id.size()) return kvilt::failure(kvilt::Errc::incompatible, "decode", "not a UUID");
        std::memcpy(id.begin(), bytes.data(), id.size());
        return id;
    }
};

template <>
struct kvilt::KeyCodec<boost::uuids::uuid> : UuidCodec {};
template <>
struct kvilt::ValueCodec<boost::uuids::uuid> : UuidCodec {};

// ---- descending and case-insensitive keys

struct Post {
    kvilt::CaseInsensitive author;
    kvilt::Descending<std::int64_t> time;
    boost::uuids::uuid id;
};
using Posts = kvilt::Table<Post, kvilt::PrimaryKey<&Post::author, &Post::time>, kvilt::UniqueIndex<&Post::id>>;

void change_the_order_of_keys(kvilt::Database& db) {
    boost::uuids::uuid first_id{};
    boost::uuids::uuid second_id{};
    *second_id.begin() = 0xff;

    auto posts = Posts::open(db, "posts").value();
    posts.put({"Ann", 100, first_id}).value();
    posts.put({"ann", 200, second_id}).value();

    const Post newest = posts.query("ANN").first().required();
    const std::uint64_t older = posts.query("ann").between(50, 150).count().value();

    expect(newest.time.value == 200 && older == 1, "an author's posts are sorted newest first, in any spelling");
    expect(posts.by<&Post::id>(first_id).first().required().author.value == "Ann", "a UUID can be an indexed field");
}

// ---- paths, dates and byte spans

void use_paths_and_dates(kvilt::Database& db) {
    using namespace std::chrono;
    auto modified = kvilt::Map<std::filesystem::path, year_month_day>::open(db, "modified").value();
    modified.put("src/main.cpp", 2026y / December / 27).value();
    modified.put("src2/old.cpp", 2019y / May / 1).value();
    const std::uint64_t in_src = modified.query().prefix("src").count().value(); // does not count src2

    expect(in_src == 1, "a prefix of a path selects a directory");
    expect(modified.get("src//main.cpp").value() == 2026y / December / 27, "equal paths are the same key");
}

void use_byte_spans(kvilt::Database& db) {
    const std::array<std::byte, 2> digest{std::byte{0xca}, std::byte{0}};
    const std::vector<std::byte> image(1'000, std::byte{7});
    bool same = false;
    const auto show = [&](std::span<const std::byte> pixels) { same = std::ranges::equal(pixels, image); };

    db.put(std::span(digest), std::span(image)).value();
    db.view(std::span(digest), [&](kvilt::Bytes bytes) { show(kvilt::to_span(bytes)); }).value();

    auto blobs = kvilt::Map<std::string, std::string>::open(db, "blobs").value();
    blobs.put(kvilt::to_bytes(digest), kvilt::to_bytes(image)).value();

    expect(same && blobs.get(kvilt::to_bytes(digest)).required().size() == 1'000, "byte spans are stored as they are");
}

int main() {
    std::filesystem::remove_all("recipes"); // left over from an earlier run
    auto db = kvilt::Database::open("recipes").value();
    store_private_members(db);
    use_a_value_codec(db);
    use_a_key_codec(db);
    change_the_order_of_keys(db);
    use_paths_and_dates(db);
    use_byte_spans(db);
}
