// The demo. It loads the Debian package index into two indexed tables, queries them, and recovers from a crash. It then
// loads the same packages into other kinds of store, including a ring.
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include "package.hpp"
#include <algorithm>
#include <csignal>
#include <filesystem>
#include <iostream>
#include <locale>
#include <random>
#include <sys/wait.h>
#include <unistd.h>

namespace {

using Store = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Written, kvilt::table::Lsm<>>;
using Packages = kvilt::Table<Package, kvilt::PrimaryKey<&Package::name>,
                              kvilt::Index<&Package::section, &Package::installed_kib>, Store>;
using Dependencies = kvilt::Table<Dependency, kvilt::PrimaryKey<&Dependency::package, &Dependency::needs>,
                                  kvilt::Index<&Dependency::needs>, Store>;

struct PackageIndex {
    // A small memtable keeps crash recovery fast.
    Store store = Store::open("stores/index", {.memtable = {.bytes_max = 8 << 20}}).value();
    Packages packages = Packages::open(store, "packages").value();
    Dependencies dependencies = Dependencies::open(store, "dependencies").value();

    // Writes a package and its dependencies atomically.
    void put(const Entry& entry) {
        const auto put_all = [&](auto& t) {
            t.in(packages).put(entry.package);
            for (const Dependency& each : entry.dependencies) t.in(dependencies).put(each);
        };
        kvilt::transact(store, put_all).value();
    }
};

void load(const Dump& dump) {
    std::cout << "\n1. Load the packages, one transaction each\n";
    const Stopwatch watch;
    PackageIndex index;
    std::size_t rows = 0;
    for (const Entry& entry : dump.entries) {
        index.put(entry);
        rows += 1 + entry.dependencies.size();
    }
    index.store.sync().value();
    std::cout << "       " << rows << " rows written, indexed and synced in " << watch.seconds() << " s\n";
    expect(index.packages.verify().value() + index.dependencies.verify().value() == rows,
           "the tables contain every row, and the indexes are consistent");
}

void query(const Dump& dump) {
    std::cout << "\n2. Query the secondary indexes\n";
    const PackageIndex index;
    std::cout << "       The largest games:\n";
    for (const Package& game : index.packages.by<&Package::section>("games").reverse().limit(3))
        std::cout << "         " << game.name << ", " << game.installed_kib / 1024 << " MiB: " << game.description
                  << '\n';

    const Stopwatch watch;
    std::vector<Dependency> found;
    for (const Dependency& each : index.dependencies.by<&Dependency::needs>("zlib1g")) found.push_back(each);
    std::cout << "       " << found.size() << " packages depend on zlib1g, found in " << watch.seconds() * 1000
              << " ms:\n";
    for (std::size_t n = 0; n < std::min<std::size_t>(found.size(), 3); ++n)
        std::cout << "         " << found[n].package << " (" << found[n].versions << ")\n";

    std::size_t expected = 0;
    for (const Entry& entry : dump.entries)
        for (const Dependency& each : entry.dependencies) expected += each.needs == "zlib1g";
    expect(found.size() == expected, "the index query found all of them");
}

// Adds packages with two dependencies each until the process is killed, and reports every commit to the parent.
[[noreturn]] void write_for_ever(int parent) {
    PackageIndex index;
    for (std::uint64_t number = 1;; ++number) {
        const std::string name = "new-" + std::to_string(number);
        index.put({{.name = name, .section = "new", .installed_kib = number}, {{name, "libc6"}, {name, "zlib1g"}}});
        if (::write(parent, &number, sizeof number) != sizeof number) std::abort();
    }
}

void crash(const Dump& dump) {
    std::cout << "\n3. Kill a writer and recover\n";
    int pipe[2];
    if (::pipe(pipe) != 0) std::abort();
    const pid_t child = ::fork();
    if (child == 0) write_for_ever(pipe[1]);
    ::close(pipe[1]);
    const std::uint64_t enough = 5'000 + std::random_device()() % 5'000;
    std::uint64_t written = 0;
    while (::read(pipe[0], &written, sizeof written) > 0) // until the child dies
        if (written == enough) ::kill(child, SIGKILL);
    ::waitpid(child, nullptr, 0);

    const Stopwatch watch;
    const PackageIndex index;
    std::cout << "       Killed after " << written << " transactions, recovered in " << watch.seconds() * 1000
              << " ms\n";
    std::uint64_t found = 0;
    bool complete = true;
    for (const Package& package : index.packages.by<&Package::section>("new")) {
        std::size_t dependencies = 0;
        for (const Dependency& each : index.dependencies.query(package.name))
            dependencies += each.package == package.name;
        complete = complete && package.installed_kib == ++found && dependencies == 2;
    }
    expect(written >= enough && found >= written, "no committed transaction was lost");
    expect(complete, "every recovered transaction is complete");
    expect(index.packages.verify().value() == dump.entries.size() + found, "all other packages are intact");
}

struct Grouped : std::numpunct<char> { // prints thousands separators: 1,234,567
    char do_thousands_sep() const override { return ','; }
    std::string do_grouping() const override { return "\3"; }
};

} // namespace

int main(int count, char** words) {
    std::cout.imbue(std::locale(std::locale(), new Grouped));
    std::cout << std::fixed;
    std::cout.precision(1);
    for (const char* left : {"stores", "index"}) std::filesystem::remove_all(left); // from an earlier run
    std::filesystem::create_directory("stores");

    const Dump dump = read_dump(count > 1 ? words[1] : "");
    std::cout << dump.entries.size() << " packages from " << dump.source << '\n';
    if (dump.entries.empty()) {
        std::cerr << "usage: example_package_index [COUNT | FILE]\n"
                     "Generates COUNT packages, or reads FILE, which holds the output of `apt-cache dumpavail`.\n";
        return EXIT_FAILURE;
    }
    load(dump);
    query(dump);
    crash(dump);
    compare_compositions(dump);
    use_replicas(dump);
    std::filesystem::rename("stores/index", "index");
    std::filesystem::remove_all("stores");
    std::cout << "\nThe store from steps 1 to 3 is in " << std::filesystem::absolute("index").string()
              << ".\nYou can inspect it with the kvilt command-line tool; see docs/reference/tool.md.\n"
              << "\nNext, try docs/tutorial/first_store.md. The source of this demo is in examples/package_index.\n";
}
