// Workloads with long keys that share prefixes: generated URLs and file paths.
#include "workload.hpp"
#include <array>
#include <set>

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
        parent = kvilt::mix(parent, skewed(random, fanout));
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

// Each value begins with the entry's number, like a row id, and is padded with zeros.
Measurements fill_and_compact(MeasuredStore& store, std::string (*generate)(Random&)) {
    Random random(50);
    std::set<std::string> distinct;
    std::vector<Bytes> keys;
    while (keys.size() < store.options.entries)
        if (const auto [key, added] = distinct.insert(generate(random)); added) keys.emplace_back(*key);
    std::string value(store.options.value_bytes, '\0');
    const auto value_of = [&](std::uint64_t n) -> Bytes {
        std::memcpy(value.data(), &n, sizeof n);
        return value;
    };
    const auto session = store.engine().session();
    Measurements figures = measured(keys.size(), store.options.latency_every,
                                    [&](std::uint64_t n) { session->put(keys[n], value_of(n)); });
    store.engine().compact();
    std::string found;
    for (std::uint64_t n = 0; n < keys.size(); ++n) {
        store.expect(session->get(keys[n], found) && found == value_of(n), "a long key", n);
        figures.live_bytes += static_cast<double>(keys[n].size() + value.size());
    }
    figures.user_bytes = figures.live_bytes;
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

std::vector<Measurements> fill_paths(MeasuredStore& store) { return fill_and_reopen(store, path); }

} // namespace bench::work
