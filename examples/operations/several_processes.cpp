// Short-lived writers that take turns, and a reader that follows them. See docs/guides/processes.md.
#include <kvilt/map.hpp>
#include <kvilt/secondary.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <sys/wait.h>
#include <unistd.h>

using namespace std::chrono_literals;

namespace {

void count_a_visit() {
    auto db = kvilt::Database::open("site", {.lock_timeout = 5min}).value(); // waits for its turn
    auto visits = kvilt::Map<std::string, int>::open(db, "visits").value();
    visits.update("/", [](std::optional<int>& count) { count = count.value_or(0) + 1; }).value();
    db.close().value(); // lets the next process in
}

} // namespace

int main() {
    std::filesystem::remove_all("site");
    count_a_visit();

    kvilt::Database db = kvilt::open_secondary("site").value(); // takes no lock
    auto visits = kvilt::Map<std::string, int>::open(db, "visits").value();
    const auto before = db.snapshot();

    for (int process = 0; process < 4; ++process)
        if (::fork() == 0) {
            count_a_visit();
            ::_exit(0);
        }
    while (::wait(nullptr) > 0) {
    }

    expect(visits.get("/").value() == 1, "a secondary keeps its state until it is refreshed");
    db.refresh().value();
    expect(visits.get("/").value() == 5, "after a refresh, open maps see the new commits");
    expect(before.in(visits).get("/").value() == 1, "a snapshot keeps its state");
}
