// Workloads with long keys that share prefixes: generated URLs and file paths.
#include "workload.hpp"
#include <array>
#include <unordered_set>

namespace bench::work {

namespace {

// A pronounceable word of two to four syllables.
std::string word(std::uint64_t number) {
    constexpr Bytes consonants = "bcdfghklmnprstvw", vowels = "aeiou";
    Random random(number);
    std::string text;
    for (std::uint64_t syllables = 2 + random.below(3); syllables != 0; --syllables) {
        text += consonants[random.below(consonants.size())];
        text += vowels[random.below(vowels.size())];
    }
    return text;
}

// A number below `count`, Zipf-distributed with exponent 1.
std::uint64_t skewed(Random& random, double count) {
    return static_cast<std::uint64_t>(std::pow(count, random.fraction())) - 1;
}

// Appends `depth` directories below the one that `parent` identifies. Each directory has up to `fanout` children.
void append_directories(std::string& key, Random& random, std::uint64_t parent, std::uint64_t depth, double fanout) {
    for (; depth != 0; --depth) {
        parent = kvilt::ext::mix(parent, skewed(random, fanout));
        key += word(parent % 5000) + '/';
    }
}

// Appends between `least` and `most` words from a vocabulary of 20,000.
void append_words(std::string& key, Random& random, std::uint64_t least, std::uint64_t most, char separator) {
    for (std::uint64_t left = least + random.below(most - least + 1); left != 0; --left) {
        key += word(skewed(random, 20'000));
        if (left != 1) key += separator;
    }
}

// Articles on 2,000 sites: a host, up to three sections, a title and an id.
std::string url(Random& random) {
    const std::uint64_t site = skewed(random, 2000);
    std::string key = "https://www." + word(2 * site) + word(2 * site + 1) + ".com/";
    append_directories(key, random, site, 1 + random.below(3), 10);
    append_words(key, random, 2, 5, '-');
    key += "?id=";
    return key += std::to_string(random.below(1'000'000));
}

// Source files of 300 projects, three to seven directories deep.
std::string path(Random& random) {
    constexpr std::array extensions{".cpp", ".hpp", ".py", ".json", ".md"};
    const std::uint64_t project = skewed(random, 300);
    std::string key = "/data/build/workspace/third_party/" + word(2 * project) + '-' + word(2 * project + 1) + '/';
    append_directories(key, random, project, 3 + random.below(5), 4);
    append_words(key, random, 1, 3, '_');
    return key += extensions[random.below(extensions.size())];
}

// Distinct keys in random order. Each value begins with the entry's number, like a row id, and is padded with zeros.
class LongEntries {
public:
    LongEntries(const Options& options, std::string (*generate)(Random&)) : value_(options.value_bytes, '\0') {
        Random random(50);
        std::unordered_set<std::string> distinct;
        while (keys_.size() < options.entries)
            if (const auto [key, added] = distinct.insert(generate(random)); added) keys_.push_back(*key);
    }

    std::uint64_t size() const { return keys_.size(); }
    Bytes key(std::uint64_t n) const { return keys_[n]; }
    // Valid until the next call.
    Bytes value(std::uint64_t n) {
        std::memcpy(value_.data(), &n, sizeof n);
        return value_;
    }
    ScanTotals totals() {
        ScanTotals sum;
        for (std::uint64_t n = 0; n < size(); ++n) sum.add(key(n), value(n));
        return sum;
    }

private:
    std::vector<std::string> keys_{};
    std::string value_;
};

Measurements get_in_turn(MeasuredStore& store, LongEntries& entries, std::uint64_t count) {
    const auto session = store.engine().session();
    std::string found;
    return measured(count, store.options.latency_every, [&](std::uint64_t turn) {
        const std::uint64_t n = turn % entries.size();
        store.expect(session->get(entries.key(n), found) && found == entries.value(n), "a long key", n);
    });
}

Measurements fill_and_compact(MeasuredStore& store, std::string (*generate)(Random&)) {
    LongEntries entries(store.options, generate);
    const auto session = store.engine().session();
    Measurements figures = measured(entries.size(), store.options.latency_every,
                                    [&](std::uint64_t n) { session->put(entries.key(n), entries.value(n)); });
    store.engine().compact();
    get_in_turn(store, entries, entries.size());
    figures.user_bytes = figures.live_bytes = static_cast<double>(entries.totals().bytes);
    return figures;
}

Measurements scan_repeatedly(MeasuredStore& store, Direction direction) {
    constexpr std::uint64_t passes = 20; // a single pass takes only milliseconds
    const ScanTotals expected = LongEntries(store.options, url).totals();
    const auto session = store.engine().session();
    const auto scan = [&](std::uint64_t pass) {
        ScanTotals sum;
        session->scan({}, direction, ~std::size_t{0}, sum);
        store.expect(sum.entries == expected.entries && sum.bytes == expected.bytes && sum.tails == expected.tails,
                     "a scan of long keys", pass);
    };
    scan(0); // warms the caches
    Measurements figures = measured(passes, 1, scan);
    figures.operations = static_cast<double>(passes * expected.entries);
    return figures;
}

// Measures the closed store, because an open one preallocates its log or manifest.
std::vector<Measurements> fill_and_reopen(MeasuredStore& store, std::string (*generate)(Random&)) {
    Measurements figures = fill_and_compact(store, generate);
    store.close();
    figures.disk_bytes = bytes_on_disk(store.directory());
    store.open();
    return {figures};
}

} // namespace

std::vector<Measurements> fill_urls(MeasuredStore& store) { return fill_and_reopen(store, url); }

std::vector<Measurements> read_urls(MeasuredStore& store) {
    LongEntries entries(store.options, url);
    get_in_turn(store, entries, entries.size()); // warms the caches
    return {get_in_turn(store, entries, store.options.reads())};
}

std::vector<Measurements> scan_urls(MeasuredStore& store) { return {scan_repeatedly(store, Direction::forward)}; }

std::vector<Measurements> scan_urls_in_reverse(MeasuredStore& store) {
    return {scan_repeatedly(store, Direction::reverse)};
}

std::vector<Measurements> fill_paths(MeasuredStore& store) { return fill_and_reopen(store, path); }

} // namespace bench::work
