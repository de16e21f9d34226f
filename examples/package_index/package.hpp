// The records of a Debian package index, and the functions that the demo's source files share.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

struct Package {
    std::string name;
    std::string section;
    std::uint64_t installed_kib = 0;
    std::string version{};
    std::string description{};

    friend bool operator==(const Package&, const Package&) = default;
};

struct Dependency {
    std::string package;
    std::string needs;      // the name of the required package
    std::string versions{}; // ">= 1.2"; empty if any version will do
};

struct Entry {
    Package package;
    std::vector<Dependency> dependencies; // no duplicates
};

struct Dump {
    std::string source; // describes where the entries came from
    std::vector<Entry> entries{};
};

// Loads the package index. `source` is a file written by `apt-cache dumpavail`, a number of packages to generate, or
// empty to run apt-cache.
Dump read_dump(const std::string& source);

// Step 4: loads the packages into stores with different policies and compares their speed.
void compare_compositions(const Dump& dump);

// Step 5: loads the packages into a three-node ring, grows it to five nodes, replaces a node and merges siblings.
// On a second ring, it rebalances the load and slows down a disk.
void use_replicas(const Dump& dump);

class Stopwatch {
public:
    double seconds() const { return std::chrono::duration<double>(std::chrono::steady_clock::now() - began_).count(); }

private:
    std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
};
