// The child process: opens the store, checks what it has recovered, and runs the actors until the supervisor ends it.
#include "auditor.hpp"
#include "disk_operator.hpp"
#include "job_queue.hpp"
#include "maintainer.hpp"
#include "schema_changes.hpp"
#include "subscriber.hpp"
#include "worker.hpp"
#include <csignal>

namespace stress {
namespace {

void recover(Life& life, Dataset& data) {
    Window window(life.oracles);
    const std::vector<State> found = data.audit(window);
    for (unsigned worker = 0; worker < workers; ++worker) life.oracles[worker].recover(found[worker]);
    JobQueue(life, data).recover();
}

void run_actors(Life& life, Dataset& data) {
    std::vector<std::unique_ptr<Actor>> actors;
    for (unsigned worker = 0; worker < workers; ++worker) actors.emplace_back(new Worker(life, data, worker));
    for (unsigned n = 0; n < 2; ++n) actors.emplace_back(new JobQueue(life, data));
    actors.emplace_back(new SchemaChanges(life, data));
    actors.emplace_back(new Auditor(life, data));
    if (!life.runs_on(StoreKind::postgres)) actors.emplace_back(new Maintainer(life, data));
    if (life.runs_on(StoreKind::mirrored)) actors.emplace_back(new DiskOperator(life, data));
    if (life.options.change_feed) actors.emplace_back(new Subscriber(life, data));

    std::vector<std::thread> threads;
    for (std::size_t n = 0; n < actors.size(); ++n) {
        life.shared.threads.at(n).running = true;
        threads.emplace_back([&, n] { actors[n]->run(life.shared.threads[n]); });
    }
    life.shared.recovered = true;
    for (std::thread& thread : threads) thread.join();
}

// Returns false if a transient error has kept the store from getting to work.
bool live(Life& life) {
    const char* stage = "open";
    try {
        Database db = planted::open(life);
        if (life.runs_on(StoreKind::disk) && !life.options.change_feed) kvilt::discard_history(db).value();
        Dataset data(db);
        life.shared.opened = true;
        stage = "recovery";
        recover(life, data);
        run_actors(life, data);
        stage = "close";
        if (!life.random.one_in(4)) db.close().value(); // otherwise only the destructor runs
    } catch (const kvilt::Exception& exception) {
        if (!is_transient(life, exception.error())) fail(stage, exception.what());
        life.count(std::string("error: transient in ") + stage);
    } catch (const std::exception& exception) {
        fail(stage, exception.what());
    }
    return life.shared.recovered;
}

} // namespace

void run_child(const std::string& directory) {
    Shared& shared = map_shared(directory);
    // TSan prints nothing until it has symbolized a report, which takes seconds, so a kill from outside could swallow
    // it. No thread can start while ASan or TSan is reporting, which is why a new thread sends the signal.
    const std::jthread killer([&](const std::stop_token& stop) {
        for (; !stop.stop_requested(); std::this_thread::sleep_for(1ms))
            if (shared.order.load(relaxed) == Order::die) std::thread([] { ::kill(::getpid(), SIGKILL); }).join();
    });
    Life life(shared, directory);
    while (!live(life)) std::this_thread::sleep_for(100ms);
}

} // namespace stress
