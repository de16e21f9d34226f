// Reads or generates a Debian package index, which has one paragraph of "Field: value" lines per package.
#include "package.hpp"
#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <random>
#include <set>
#include <sstream>

namespace {

// Adds the dependencies from a line such as "libc6 (>= 2.34), awk | mawk:any", including alternatives.
void add_dependencies(Entry& entry, std::string line) {
    std::replace(line.begin(), line.end(), '|', ',');
    std::istringstream parts(line);
    for (std::string part; std::getline(parts, part, ',');) {
        const std::size_t begin = std::min(part.find_first_not_of(' '), part.size());
        const std::string needs = part.substr(begin, part.find_first_of(" :(", begin) - begin);
        const bool known = std::any_of(entry.dependencies.begin(), entry.dependencies.end(),
                                       [&](const Dependency& each) { return each.needs == needs; });
        if (needs.empty() || known) continue;
        const std::size_t open = part.find('(');
        const std::string versions = open < part.size() ? part.substr(open + 1, part.find(')') - open - 1) : "";
        entry.dependencies.push_back({entry.package.name, needs, versions});
    }
}

std::vector<Entry> parse(std::istream& text) {
    std::vector<Entry> entries;
    std::set<std::string> names; // if the index lists several versions of a package, the first one wins
    Entry entry;
    const auto finish = [&] {
        if (!entry.package.name.empty() && names.insert(entry.package.name).second) entries.push_back(entry);
        entry = {};
    };
    for (std::string line; std::getline(text, line);) {
        if (line.empty()) finish();
        const std::size_t colon = line.find(": ");
        if (colon == std::string::npos || line[0] == ' ') continue;
        const std::string field = line.substr(0, colon);
        const std::string value = line.substr(colon + 2);
        if (field == "Package") entry.package.name = value;
        if (field == "Section") entry.package.section = value;
        if (field == "Installed-Size") entry.package.installed_kib = std::strtoull(value.c_str(), nullptr, 10);
        if (field == "Version") entry.package.version = value;
        if (field == "Description" || field == "Description-en") entry.package.description = value;
        if (field == "Depends" || field == "Pre-Depends") add_dependencies(entry, value);
    }
    finish();
    return entries;
}

// Generates a synthetic index in which, as in Debian, many packages depend on a few popular ones.
std::vector<Entry> generate(std::size_t packages) {
    std::mt19937_64 random(1);
    std::vector<Entry> entries;
    for (std::size_t n = 0; n < packages; ++n) {
        const std::string name =
            n == 0   ? "libc6"
            : n == 1 ? "zlib1g"
                     : (n % 8 == 0 ? "python3-" : "package-") + std::to_string(random() % 1'000 * packages + n);
        const char* section = n % 10 == 0 ? "games" : "libs";
        entries.push_back(
            {{name, section, random() % 100'000, "1.0", "a generated package, " + std::string(80, '.')}, {}});
        for (std::size_t needed = n; needed > 0; needed /= 8)
            entries.back().dependencies.push_back({name, entries[needed / 8].package.name, ">= 1.0"});
    }
    return entries;
}

} // namespace

Dump read_dump(const std::string& source) {
    constexpr std::size_t few = 1'000; // before `apt-get update`, apt lists only the installed packages
    if (source.empty()) {
        const int status = std::system("apt-cache dumpavail > stores/packages 2> /dev/null");
        std::ifstream file("stores/packages");
        Dump dump{"`apt-cache dumpavail`", parse(file)};
        if (status == 0 && dump.entries.size() >= few) return dump;
        return {"a generator (run `apt-get update` to use real packages)", generate(60'000)};
    }
    if (source.find_first_not_of("0123456789") == std::string::npos)
        return {"a generator", generate(std::strtoull(source.c_str(), nullptr, 10))};
    std::ifstream file(source);
    return {source, parse(file)};
}
