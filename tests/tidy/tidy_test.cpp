// Checks the rules of docs/CONTRIBUTING.md. Each rule is tested on text that breaks it, and then applied to the
// repository.
#include <doctest/doctest.h>

#include "claims_page.hpp"
#include "guest.hpp"
#include "include_cycles.hpp"
#include "lifetimes.hpp"
#include "links.hpp"
#include "platform_layer.hpp"
#include "separate_compilation.hpp"
#include "tidy.hpp"
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

namespace fs = std::filesystem;

namespace {

const fs::path root = KVILT_SOURCE_DIR;

struct File {
    std::string path; // relative to the root
    std::string text;

    bool is_header() const { return path.starts_with("include/"); }
    bool is_cpp() const { return path.ends_with(".hpp") || path.ends_with(".ipp") || path.ends_with(".cpp"); }
    bool is_code() const {
        for (const char* ending : {".hpp", ".ipp", ".cpp", ".def", ".py", ".cmake", "CMakeLists.txt", ".ci/run"})
            if (path.ends_with(ending)) return true;
        return false;
    }
    std::string below_kvilt() const { return path.substr(std::string("include/kvilt/").size()); }
};

std::string read_file(const fs::path& path) {
    std::ifstream in(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
}

// All files of a clone: without build folders and without hidden folders, except our own.
std::vector<File> repository() {
    std::vector<File> files;
    for (auto at = fs::recursive_directory_iterator(root); at != fs::recursive_directory_iterator(); ++at) {
        const std::string name = at->path().filename();
        const bool hidden = name.starts_with('.') && name != ".ci" && name != ".clang-format" && name != ".gitignore";
        if (hidden || name == "build" || name == "__pycache__") {
            if (at->is_directory()) at.disable_recursion_pending();
        } else if (at->is_regular_file()) {
            files.push_back({at->path().lexically_relative(root), read_file(at->path())});
        }
    }
    return files;
}

const std::vector<File>& files() {
    static const std::vector<File> all = repository();
    return all;
}

template <class Check>
void expect_none(Check check) {
    std::size_t checked = 0;
    for (const File& file : files()) {
        const tidy::Violations violations = check(file, checked);
        for (const std::string& violation : violations) FAIL_CHECK(violation);
    }
    CHECK_MESSAGE(checked > 0, "nothing was checked");
}

std::string repeated(const char* line, std::size_t times) {
    std::string text;
    for (std::size_t i = 0; i < times; ++i) text += line;
    return text;
}

std::size_t including(const char* header, const char* other) {
    return tidy::check_includes(header, std::string("#include <kvilt/") + other + ">\n").size();
}

} // namespace

TEST_SUITE("the checks find what they look for") {
    TEST_CASE("a range-for loop over part of a temporary is flagged") {
        const auto loops = [](const char* code) { return tidy::check_loops("x.cpp", code).size(); };
        CHECK(loops("for (auto& name : files.list(path).value()) use(name);") == 1);
        CHECK(loops("for (auto& name : names.value()) use(name);") == 0);
        CHECK(loops("for (int n = 0; n < f().value(); ++n) use(n);") == 0);
        CHECK(loops("for (int n : {1, 2}) f(n).value();") == 0);
    }

    TEST_CASE("a backend or a store is not probed for members") {
        const auto probes = [](const char* text) { return tidy::check_probes("copy.hpp", text).size(); };
        CHECK(probes("if constexpr (requires { backend.sync(); }) return backend.sync();") == 1);
        CHECK(probes("if constexpr (requires(const Batch& all) {\n backend_->apply(all, {});\n }) {}") == 1);
        CHECK(probes("concept Syncs = requires(Backend& b) { b.sync(); };") == 1);
        CHECK(probes("    requires requires(S& store) { store.snapshot(); }") == 1);
        CHECK(probes("if constexpr (requires { typename Backend::Ring; })") == 1);
        CHECK(probes("if constexpr (requires { C::merged(cell, scratch); }) backend.sync();") == 0);
        CHECK(probes("void sync()\n requires(durable && !replicated)\n{\n backend_->sync();\n}") == 0);
        CHECK(probes("void sync()\n requires durable\n{\n backend_->sync();\n}") == 0);
    }

    TEST_CASE("only the engine and the shards access engine state") {
        const auto uses = [](const char* header, const char* text) {
            return tidy::check_engine_state(header, text).size();
        };
        CHECK(uses("backup.hpp", "return engine.state().published.load();") == 1);
        CHECK(uses("detail/ring/member/member.hpp", "void check(const engine::State<P>& state);") == 1);
        CHECK(uses("detail/ring/member/member.hpp", "engine_->writer().append(record);") == 1);
        CHECK(uses("detail/ring/member/member.hpp", "GroupState<P> group(disk.manifest->state());") == 0);
        CHECK(uses("detail/shards/router.hpp", "return engine.state().published.load();") == 0);
    }

    TEST_CASE("a header may include only lower layers") {
        CHECK(including("core/batch.hpp", "core/bytes.hpp") == 0);
        CHECK(including("core/batch.hpp", "env/clock.hpp") == 1);
        CHECK(including("core/batch.hpp", "detail/env/os/scheduling.hpp") == 0);
        CHECK(including("detail/env/os/scheduling.hpp", "core/bytes.hpp") == 1);
        CHECK(including("env/system.hpp", "core/bytes.hpp") == 0);
        CHECK(including("env/system.hpp", "detail/backend/backend.hpp") == 1);
        CHECK(including("detail/backend/backend.hpp", "env/clock.hpp") == 0);
        CHECK(including("detail/backend/backend.hpp", "log/concept.hpp") == 1);
        CHECK(including("log/mapped.hpp", "detail/engine/engine.hpp") == 1);
        CHECK(including("detail/engine/engine.hpp", "detail/ring/cluster.hpp") == 1);
        CHECK(including("detail/engine/engine.ipp", "detail/ring/cluster.hpp") == 1);
        CHECK(including("detail/ring/cluster.hpp", "detail/engine/engine.hpp") == 0);
        CHECK(including("detail/ring/restore/refill.hpp", "detail/ring/control/replica.hpp") == 0);
        CHECK(including("detail/ring/control/replica.hpp", "detail/ring/restore/refill.hpp") == 1);
        CHECK(including("detail/ring/restore/refill.hpp", "detail/ring/cluster.hpp") == 1);
        CHECK(including("collections/map.hpp", "front/snapshot.hpp") == 0);
        CHECK(including("front/snapshot.hpp", "collections/map.hpp") == 1);
    }

    TEST_CASE("an include cycle is flagged even if it runs through an .ipp file") {
        tidy::IncludeGraph graph;
        graph.add("a.hpp", "#include <b.hpp>\n#include <c.hpp>\n");
        graph.add("b.hpp", "#include <c.hpp>\n");
        graph.add("c.hpp", "#include <c.ipp>\n");
        graph.add("c.ipp", "#include <c.hpp>\n");
        CHECK(graph.cycle() == "");
        graph.add("c.ipp", "#include <b.hpp>\n");
        CHECK(graph.cycle() == "b.hpp includes c.hpp includes b.hpp");
    }

    TEST_CASE("a folder and its detail folder form one layer and may not include sibling folders") {
        CHECK(including("log/mapped.hpp", "detail/log/segment_log.hpp") == 0);
        CHECK(including("detail/log/segment_log.hpp", "log/concept.hpp") == 0);
        CHECK(including("log/mapped.hpp", "table/concept.hpp") == 1);
        CHECK(including("codec/key_codec.hpp", "env/clock.hpp") == 1);
        CHECK(including("remote/store.hpp", "detail/ring/cluster.hpp") == 1);
    }

    TEST_CASE("generic code includes a slot's concept but no policy") {
        CHECK(including("detail/engine/engine.hpp", "memtable/concept.hpp") == 0);
        CHECK(including("detail/engine/engine.hpp", "memtable/art.hpp") == 1);
        CHECK(including("detail/engine/engine.hpp", "detail/memtable/art_node.hpp") == 1);
        CHECK(including("detail/ring/cluster.hpp", "partition/ring.hpp") == 1);
        CHECK(including("ring/presets.hpp", "partition/ring.hpp") == 0);
    }

    TEST_CASE("top-level headers and the test kit are above all layers") {
        CHECK(including("database.hpp", "detail/ring/cluster.hpp") == 0);
        CHECK(including("testing/detail/sim/workload.hpp", "store.hpp") == 0);
        CHECK(including("detail/engine/engine.hpp", "store.hpp") == 1);
        CHECK(including("detail/engine/engine.hpp", "testing/memory_world.hpp") == 1);
        CHECK(including("ring/session.hpp", "ring.hpp") == 0);
        CHECK(including("ring/session.hpp", "store.hpp") == 1);
        CHECK(including("detail/ring/cluster.hpp", "ring.hpp") == 1);
    }

    TEST_CASE("a private type in a public namespace is flagged") {
        const auto found = [](const std::string& code) {
            return tidy::check_namespaces("detail/a/b.hpp", "namespace kvilt::inline KVILT_ABI {\n" + code).size();
        };
        CHECK(found("class A : B<int> {\n};\nusing C = int;") == 2);
        CHECK(found("namespace table {\nstruct A {};") == 1);
        CHECK(found("class Store;\nstruct ValueCodec<A> {\n};") == 0);
        CHECK(found("namespace detail {\nstruct A {};\n} // namespace detail\nstruct B {};") == 1);
    }

    TEST_CASE("code outside the versioned namespace is flagged") {
        CHECK(tidy::check_namespaces("a.hpp", "namespace kvilt::log {").size() == 1);
        CHECK(tidy::check_namespaces("a.hpp", "namespace kvilt::inline KVILT_ABI::log {").empty());
    }

    TEST_CASE("a folder with a single file is flagged") {
        CHECK(tidy::check_single_file_folders({"a/b/0.hpp", "a/0.hpp"}).size() == 1);
        CHECK(tidy::check_single_file_folders({"a/b/0.hpp", "a/b/0.ipp"}).empty());
    }

    TEST_CASE("a folder that belongs to no layer is flagged") {
        CHECK(tidy::check_includes("detail/engine/read/a.hpp", "").empty());
        CHECK(tidy::check_includes("detail/gadgets/a.hpp", "").size() == 1);
        CHECK(tidy::check_includes("detail/a.hpp", "").size() == 1);
    }

    TEST_CASE("a folder with more than 25 headers or test files is flagged") {
        std::vector<std::string> paths = {"a/0.ipp", "a/b/0.hpp"};
        for (int n = 0; n < 25; ++n) paths.push_back("a/" + std::to_string(n) + ".hpp");
        CHECK(tidy::check_folder_sizes(paths).empty());
        paths.push_back("a/25_test.cpp");
        CHECK(tidy::check_folder_sizes(paths) == tidy::Violations{"a/: has 26 files: group some in a subfolder"});
    }

    TEST_CASE("a slow or wrongly written third-party include is flagged") {
        CHECK(tidy::check_includes("core/a.hpp", "#include <vector>\n").empty());
        CHECK(tidy::check_includes("core/a.hpp", "#include <regex>\n").size() == 1);
        CHECK(tidy::check_includes("core/a.hpp", "#include <iostream>\n#include <filesystem>\n").size() == 2);
        CHECK(tidy::check_includes("core/a.hpp", "#include \"bytes.hpp\"\n").size() == 1);
        CHECK(tidy::check_includes("core/a.hpp", "#include <boost/hana.hpp>\n").size() == 1);
        CHECK(tidy::check_includes("codec/a.hpp", "#include <boost/hana.hpp>\n").empty());
    }

    TEST_CASE("overlong lines and whitespace errors are flagged") {
        CHECK(tidy::check_lines("x", std::string(120, 'x') + "\n").empty());
        CHECK(tidy::check_lines("x", std::string(121, 'x') + "\n").size() == 1);
        CHECK(tidy::check_lines("x", repeated("\xc3\xa4", 120) + "\n").empty());
        CHECK(tidy::check_lines("x", "a \n").size() == 1);
        CHECK(tidy::check_lines("x", "a\tb\n").size() == 1);
        CHECK(tidy::check_lines("x", "a").size() == 1);
        CHECK(tidy::check_lines("x", "// TO"
                                     "DO\n")
                  .size() == 1);
    }

    TEST_CASE("only table rows may exceed the line limit in a page") {
        const std::string wide = "| " + std::string(120, 'x') + " |\n";
        CHECK(tidy::check_lines("x", tidy::without_tables("text\n" + wide + "text\n")).empty());
        CHECK(tidy::check_lines("x", tidy::without_tables("text " + wide)).size() == 1);
    }

    TEST_CASE("a header without a leading comment is flagged") {
        CHECK(tidy::check_purpose("x", "// What this header is for.\n#pragma once\n").empty());
        CHECK(tidy::check_purpose("x", "#pragma once\n").size() == 1);
        CHECK(tidy::check_purpose("x", "// x.hpp\n#pragma once\n").size() == 1);
        CHECK(tidy::check_purpose("x", "// What this header is for.\n#ifndef X\n").size() == 1);
    }

    TEST_CASE("an .ipp file that would break the header-only or the compiled build is flagged") {
        const std::string include = "#include <kvilt/a.ipp>\n";
        const std::string header = "#ifndef KVILT_SEPARATE_COMPILATION\n" + include + "#endif\n";
        const auto violations = [](const char* text, const std::string& hpp, const std::string& sources) {
            return tidy::check_ipp("a.ipp", text, hpp, sources).size();
        };
        CHECK(violations("KVILT_DECL int f() { static constexpr int n = 1; return n; }", header, include) == 0);
        CHECK(violations("", include, include) == 1);
        CHECK(violations("", header, "") == 1);
        CHECK(violations("", header, include + include) == 1);
        CHECK(violations("KVILT_DECL int f() { static int n = 0; return ++n; }", header, include) == 1);
        CHECK(violations("KVILT_DECL int f() { thread_local int n = 0; return ++n; }", header, include) == 1);
        CHECK(violations("namespace {\n}", header, include) == 1);
    }

    TEST_CASE("a machine-specific path is flagged") {
        CHECK(tidy::check_paths("x", "a/b").empty());
        CHECK(tidy::check_paths("x", "\n see /ro"
                                     "ot/x") == tidy::Violations{"x:2: contains a path of one machine: /ro"
                                                                 "ot/"});
    }

    TEST_CASE("a code block that is not an excerpt of a program is flagged") {
        const std::vector<std::string> programs = {"int main() {\n    first();\n    second();\n    third();\n}\n"};
        const auto violations = [&programs](const std::string& code) {
            return tidy::check_snippets("x", "text\n" + code + "```\n", programs).size();
        };
        CHECK(violations("```cpp\nfirst();\nsecond();\n") == 0);
        CHECK(violations("```cpp\nfirst();\n\nthird();\n") == 0);
        CHECK(violations("```cpp\nfirst();\nthird();\n") == 1);
        CHECK(violations("```cpp\nthird();\n\nfirst();\n") == 1);
        CHECK(violations("```cpp\nsecond()\n") == 1);
        CHECK(violations("```cpp sketch\nfourth();\n") == 0);
        CHECK(violations("```sh\nfourth\n") == 0);
        CHECK(tidy::check_snippets("x", "\n```sh\n```\n```cpp\nfourth();\n```\n", programs)[0].starts_with("x:4: "));
    }

    TEST_CASE("a reference to a missing header or folder is flagged") {
        const auto missing = [](const char* text) {
            return tidy::check_headers_named("x", text, {"include/kvilt/detail/engine/state.hpp"}).size();
        };
        CHECK(missing("See state.hpp, `engine/state.hpp` and (../include/kvilt/detail/engine/state.hpp).") == 0);
        CHECK(missing("See core/state.hpp and tate.hpp.") == 2);
        CHECK(missing("Include <kvilt/engine/state.hpp>") == 1);
        CHECK(missing("`include/kvilt/detail/`, but `include/kvilt/engine/`") == 1);
        CHECK(missing("x.hpp, `*_of.hpp` and `laws/<slot>.hpp`") == 0);
    }

    TEST_CASE("advice to include a private header is flagged") {
        CHECK(tidy::check_no_private_header("examples/a.cpp", "#include <kvilt/map.hpp>").empty());
        CHECK(tidy::check_no_private_header("examples/a.cpp", "#include <kvilt/detail/a/b.hpp>").size() == 1);
        CHECK(tidy::check_no_private_header("include/a.hpp", "#include <kvilt/detail/a/b.hpp>").empty());
        CHECK(tidy::check_no_private_header("include/a.hpp", "\"Include <kvilt/detail/a/b.hpp>.\"").size() == 1);
    }

    TEST_CASE("a private name is flagged") {
        CHECK(tidy::check_no_private_name("a.hpp", "int details, my_detail; // in detail").empty());
        CHECK(tidy::check_no_private_name("a.hpp", "detail::round_up(a, b);").size() == 1);
        CHECK(tidy::check_no_private_name("a.hpp", "namespace placement = kvilt::partition::detail;").size() == 1);
    }

    TEST_CASE("a stale claim, a missing test and a bullet without a row are flagged") {
        const auto tests = tidy::tests_defined("TEST_CASE(\"a\") {\n    SUBCASE(\"b\") {}\n// TEST_CASE(\"c\")\n");
        const auto violations = [&](const char* page) {
            return tidy::check_claims("p.md", page, "Text.\n\n- It is [very\n  fast](x.md) now.\n", tests).size();
        };
        CHECK(violations(R"(| "very fast now" | T | "a", "b" |)") == 0);
        CHECK(violations(R"(| "very fast" | | None: a reason. |)") == 0);
        CHECK(violations(R"(| "very fast", "small" | T | "a" |)") == 1);
        CHECK(violations(R"(| "very fast" | T | "a", "c" |)") == 1);
        CHECK(violations(R"(| "very fast" | T | |)") == 1);
        CHECK(violations(R"(| "Text" | T | "a" |)") == 1);
    }

    TEST_CASE("a link to a missing file or heading is flagged") {
        tidy::LinkTargets targets;
        targets.add("docs/a/b.md", "# Top\n");
        targets.add("docs/c.md", "## A ring's `get_many()`\n```sh\n# comment\n```\n");
        const auto violations = [&](const char* page) {
            return tidy::check_links("docs/a/b.md", page, targets).size();
        };
        CHECK(violations("[a](../c.md#a-rings-get_many) [b](#top) [c](../a/) [d](https://e#f) [](auto a) {}") == 0);
        CHECK(violations("[a](c.md)") == 1);
        CHECK(violations("[a](../c.md#top)") == 1);
        CHECK(violations("[a](#bottom)") == 1);
        CHECK(violations("[a](../c.md#comment)") == 1);
        CHECK(violations("[a](write-schema checks.md)") == 1);
    }

    TEST_CASE("project URLs are extracted from a text") {
        CHECK(tidy::addresses_named("(https://a.org/b/kvilt). https://a.org/kvilt/b \"https://c.org/kvilt\"") ==
              std::vector<std::string>{"https://a.org/b/kvilt", "https://c.org/kvilt"});
    }

    TEST_CASE("a reference to a missing page or heading is flagged") {
        tidy::LinkTargets targets;
        targets.add("docs/a/write-fences.md", "# Top\n");
        const auto violations = [&](const char* text) {
            return tidy::check_page_references("a.hpp", text, targets).size();
        };
        CHECK(violations("docs/a/write-fences.md#top. (docs/a/write-fences.md), docs/a/ https://b.org/docs/c") == 0);
        CHECK(violations("// docs/a/b.md") == 1);
        CHECK(violations("// docs/a/write-fences.md#bottom") == 1);
        CHECK(violations("// docs/a/write-schema checks.md") == 1);
        CHECK(violations("// docs/a/write-\n// fences.md") == 1);
    }
}

TEST_SUITE("the repository follows the rules") {
    TEST_CASE("headers include only lower layers") {
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_header()) return tidy::Violations{};
            ++checked;
            return tidy::check_includes(file.below_kvilt(), file.text);
        });
    }

    TEST_CASE("includes form no cycle") {
        tidy::IncludeGraph graph;
        for (const File& file : files())
            if (file.is_header()) graph.add("kvilt/" + file.below_kvilt(), file.text);
        CHECK(graph.cycle() == "");
    }

    TEST_CASE("no folder has more than 25 headers or test files") {
        std::vector<std::string> paths;
        for (const File& file : files())
            if (file.is_header() || file.path.starts_with("tests/")) paths.push_back(file.path);
        for (const std::string& violation : tidy::check_folder_sizes(paths)) FAIL_CHECK(violation);
    }

    TEST_CASE("headers query backend capabilities and do not access engine state") {
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_header()) return tidy::Violations{};
            ++checked;
            tidy::Violations violations = tidy::check_probes(file.below_kvilt(), file.text);
            for (std::string& violation : tidy::check_engine_state(file.below_kvilt(), file.text))
                violations.push_back(std::move(violation));
            return violations;
        });
    }

    TEST_CASE("all code is in the versioned namespace, and private types are in detail") {
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_header()) return tidy::Violations{};
            ++checked;
            return tidy::check_namespaces(file.below_kvilt(), file.text);
        });
    }

    TEST_CASE("the library has no folder with a single file, and only headers at its top level") {
        std::vector<std::string> paths;
        for (const File& file : files())
            if (file.is_header()) paths.push_back(file.below_kvilt());
        for (const std::string& violation : tidy::check_single_file_folders(paths)) FAIL_CHECK(violation);
        for (const std::string& path : paths) CHECK_MESSAGE((path.contains('/') || path.ends_with(".hpp")), path);
    }

    TEST_CASE("every header starts with a comment that states its purpose") {
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_header() || !file.is_cpp() || file.path.ends_with(".cpp")) return tidy::Violations{};
            ++checked;
            return tidy::check_purpose(file.path, file.text);
        });
    }

    TEST_CASE("each .ipp file is part of its header and of kvilt::compiled") {
        std::string sources;
        for (const File& file : files())
            if (file.path.starts_with("include/kvilt/src/") || file.path.ends_with("system_sources.def"))
                sources += file.text;
        expect_none([&sources](const File& file, std::size_t& checked) {
            if (!file.path.ends_with(".ipp")) return tidy::Violations{};
            ++checked;
            const std::string header = read_file(root / "include/kvilt" / tidy::header_of(file.below_kvilt()));
            return tidy::check_ipp(file.below_kvilt(), file.text, header, sources);
        });
    }

    TEST_CASE("no loop refers into a temporary") {
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_cpp()) return tidy::Violations{};
            ++checked;
            return tidy::check_loops(file.path, file.text);
        });
    }

    TEST_CASE("no thread_local object of the library has a destructor") {
        CHECK(tidy::check_thread_locals("x.hpp", "static thread_local const Guard guard;").size() == 1);
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.path.starts_with("include/")) return tidy::Violations{};
            ++checked;
            return tidy::check_thread_locals(file.path, file.text);
        });
    }

    TEST_CASE("a plugin may have its own copy of every static variable") {
        for (const char* variable : {"static int n = 0;", "inline std::mutex mutex;", "static Set<int (*)()> all{};",
                                     "thread_local int counts[2] = {};", "static const Name name(\"a\");"})
            CHECK(tidy::check_statics("x.hpp", variable).size() == 1);
        CHECK(tidy::check_statics("x.hpp", "static constexpr int n = 0;\nstatic int f(int n = 0);").empty());
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_header() || !file.is_cpp()) return tidy::Violations{};
            ++checked;
            return tidy::check_statics(file.below_kvilt(), file.text);
        });
    }

    TEST_CASE("the library makes only system calls that a hardened service may make") {
        CHECK(tidy::check_system_calls("x.hpp", "if (::mincore(a, b, c) == ::close(d)) std::thread(f);").size() == 2);
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_header() || !file.is_cpp()) return tidy::Violations{};
            ++checked;
            return tidy::check_system_calls(file.below_kvilt(), file.text);
        });
    }

    TEST_CASE("only the platform layer depends on the system or the compiler") {
        for (const char* line :
             {"#ifdef _WIN32", "#ifdef KVILT_MACOS", "#include <unistd.h>", "if (::close(file)) {}",
              "return code == ENOSPC;", "x = errno;", "path = directory + \"/CURRENT\";", "at = path.rfind('/');",
              "[[gnu::cold]] void f();", "return __builtin_clz(1'000);", "asm(\"\");", "#pragma GCC unroll 4"})
            CHECK_MESSAGE(tidy::check_platform_layer("detail/engine/a.hpp", line).size() == 1, std::string(line));
        CHECK(tidy::check_platform_layer("detail/env/a.hpp", "::close(__builtin_clz(EIO));").size() == 1);
        CHECK(tidy::check_platform_layer("a.hpp", "f(\"EIO // __x\", 1'000 / 2, std::move(E)); // errno").empty());
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_header() || file.path.ends_with(".cmake")) return tidy::Violations{};
            ++checked;
            return tidy::check_platform_layer(file.below_kvilt(), file.text);
        });
    }

    TEST_CASE("every public header hides and restores the macros of other libraries") {
        CHECK(tidy::check_hides_macros("x.hpp", tidy::hides_macros).size() == 1);
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_header() || !file.path.ends_with(".hpp")) return tidy::Violations{};
            ++checked;
            return tidy::check_hides_macros(file.below_kvilt(), file.text);
        });
        const std::string hide = read_file(root / "include/kvilt/detail/core/hide_macros.def");
        const std::string restore = read_file(root / "include/kvilt/detail/core/restore_macros.def");
        CHECK(tidy::names_after("#pragma push_macro(\"", hide) == tidy::names_after("#undef ", hide));
        CHECK(tidy::names_after("#pragma pop_macro(\"", restore) == tidy::names_after("#undef ", hide));
    }

    TEST_CASE("lines of code are short and clean") {
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.is_code()) return tidy::Violations{};
            ++checked;
            return tidy::check_lines(file.path, file.text);
        });
    }

    TEST_CASE("lines of pages are short and clean except in tables") {
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.path.ends_with(".md")) return tidy::Violations{};
            ++checked;
            return tidy::check_lines(file.path, tidy::without_tables(file.text));
        });
    }

    TEST_CASE("links and references to pages lead to existing files and headings") {
        tidy::LinkTargets targets;
        for (const File& file : files()) targets.add(file.path, file.text);
        expect_none([&](const File& file, std::size_t& checked) {
            if (!file.path.ends_with(".md")) return tidy::Violations{};
            ++checked;
            return tidy::check_links(file.path, file.text, targets);
        });
        expect_none([&](const File& file, std::size_t& checked) {
            if (file.path.starts_with("tests/tidy/")) return tidy::Violations{};
            ++checked;
            return tidy::check_page_references(file.path, file.text, targets);
        });
    }

    TEST_CASE("every header named in documentation or diagnostics exists") {
        std::vector<std::string> paths;
        for (const File& file : files())
            if (file.is_cpp()) paths.push_back(file.path);
        expect_none([&paths](const File& file, std::size_t& checked) {
            if (file.path == "CHANGELOG.md" || file.path.starts_with("tests/tidy/")) return tidy::Violations{};
            if (!file.is_cpp() && !file.path.ends_with(".md") && !file.path.ends_with(".def"))
                return tidy::Violations{};
            ++checked;
            return tidy::check_headers_named(file.path, file.text, paths);
        });
    }

    TEST_CASE("documentation and diagnostics never recommend a private header") {
        expect_none([](const File& file, std::size_t& checked) {
            const bool example = file.path.starts_with("examples/") && !file.path.starts_with("examples/tool/");
            const bool page = file.path.ends_with(".md") && file.path != "CHANGELOG.md";
            if (!example && !page && !file.is_header()) return tidy::Violations{};
            ++checked;
            return tidy::check_no_private_header(file.path, file.text);
        });
    }

    TEST_CASE("the examples of extensions name nothing private") {
        expect_none([](const File& file, std::size_t& checked) {
            if (!file.path.starts_with("examples/extending/")) return tidy::Violations{};
            ++checked;
            return tidy::check_no_private_name(file.path, file.text);
        });
    }

    TEST_CASE("no file contains a machine-specific path") {
        expect_none([](const File& file, std::size_t& checked) {
            ++checked;
            return tidy::check_paths(file.path, file.text);
        });
    }

    TEST_CASE("the top level contains exactly the expected files") {
        const std::vector<std::string> allowed = {
            "CMakeLists.txt", "CMakePresets.json", "README.md",     "include",      "tests",
            "bench",          "examples",          "docs",          "conanfile.py", "vcpkg.json",
            "LICENSE",        "CHANGELOG.md",      ".clang-format", ".gitignore",   ".ci",
            ".clang-tidy",    ".github",
        };
        for (const std::string& name : allowed) CHECK_MESSAGE(fs::exists(root / name), name, " is missing");
        for (const auto& entry : fs::directory_iterator(root)) {
            const std::string name = entry.path().filename();
            const bool local = name.starts_with('.') || name == "build"; // folders of editors and of git
            const bool known = std::find(allowed.begin(), allowed.end(), name) != allowed.end();
            CHECK_MESSAGE((local || known), name, " does not belong at the top level");
        }
    }

    TEST_CASE("all files state the same version") {
        const std::string version = std::string("\"") + KVILT_VERSION + "\"";
        CHECK(read_file(root / "vcpkg.json").find("\"version\": " + version) != std::string::npos);
        CHECK(read_file(root / "CHANGELOG.md").find(std::string("[") + KVILT_VERSION + "]") != std::string::npos);

        const std::string wanted = "find_package(kvilt ";
        const std::string minor(version, 1, version.rfind('.') - 1);
        std::string abi = "#define KVILT_ABI v" + minor + "\n";
        std::ranges::replace(abi, '.', '_');
        CHECK(read_file(root / "include/kvilt/version.hpp").contains(abi));
        for (const char* const page : {"README.md", "docs/guides/install.md"}) {
            const std::string text = read_file(root / page);
            for (std::size_t at = 0; (at = text.find(wanted, at)) != std::string::npos; at += wanted.size())
                CHECK_MESSAGE(text.compare(at + wanted.size(), minor.size(), minor) == 0, page);
        }
    }

    TEST_CASE("no file names a project URL, because the project has none") {
        expect_none([](const File& file, std::size_t& checked) {
            tidy::Violations violations;
            if (file.path.starts_with("tests/tidy/")) return violations;
            ++checked;
            for (const std::string& address : tidy::addresses_named(file.text))
                violations.push_back(file.path + ": names " + address + "; refer to a copy of the source instead");
            return violations;
        });
    }

    TEST_CASE("the code in pages is quoted from the examples") {
        std::vector<std::string> programs;
        for (const File& file : files())
            if (file.path.starts_with("examples/")) programs.push_back(file.text);
        expect_none([&programs](const File& file, std::size_t& checked) {
            const bool page = file.path == "README.md" ||
                              (file.path.starts_with("docs/") && !file.path.starts_with("docs/decisions/"));
            if (!page || !file.path.ends_with(".md")) return tidy::Violations{};
            ++checked;
            return tidy::check_snippets(file.path, file.text, programs);
        });
    }

    TEST_CASE("the README has at most 150 lines and quotes its first program exactly") {
        const std::string readme = read_file(root / "README.md");
        CHECK(std::count(readme.begin(), readme.end(), '\n') <= 150);
        const std::string program = read_file(root / "examples/first_program.cpp");
        const std::size_t code = program.find("#include");
        REQUIRE(code != std::string::npos);
        CHECK(readme.find("```cpp\n" + program.substr(code) + "```\n") != std::string::npos);
    }

    TEST_CASE("every claim of the README names a test that exists") {
        std::vector<std::string> tests;
        for (const File& file : files())
            if (file.path.starts_with("tests/") && file.is_cpp())
                for (const std::string& name : tidy::tests_defined(file.text)) tests.push_back(name);
        const std::string readme = read_file(root / "README.md");
        expect_none([&](const File& file, std::size_t& checked) {
            if (file.path != "docs/design/readme_claims.md") return tidy::Violations{};
            ++checked;
            return tidy::check_claims(file.path, file.text, readme, tests);
        });
    }

    TEST_CASE("the quick suite uses every preset and every policy that the README lists") {
        std::string quick;
        for (const File& file : files())
            if (file.path.starts_with("tests/quick/")) quick += file.text;
        std::vector<std::string> names = tidy::policies_listed(read_file(root / "README.md"));
        for (const char* const header : {"include/kvilt/presets.hpp", "include/kvilt/ring/presets.hpp"}) {
            const std::string text = read_file(root / header);
            quick += text; // a policy also counts if a preset uses it
            for (const tidy::Text line : tidy::lines_of(text))
                if (line.starts_with("using "))
                    names.push_back("presets::" + std::string(line.substr(6, line.find(" =") - 6)));
        }
        CHECK(names.size() > 35);
        for (const std::string& name : names) CHECK_MESSAGE(quick.contains(name), name, " is not in tests/quick/");
    }

    TEST_CASE("every slot has a page") {
        for (const char* slot : {"memtable", "log", "table", "partition", "replication", "conflict"})
            CHECK_MESSAGE(fs::exists(root / "docs/policies" / (std::string(slot) + ".md")), slot, " has no page");
    }
}
