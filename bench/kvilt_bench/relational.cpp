// Workloads of multi-valued indexes and automatic ids.
#include "collections.hpp"
#include "workload.hpp"
#include <future>
#include <set>

namespace bench::work {

namespace {

constexpr std::uint64_t documents = 50;
const std::string prefix = "a";

std::uint64_t words_per_document(const MeasuredStore& store) { return store.options.entries / 500; }

template <class Query>
Measurements query_documents(MeasuredStore& store, Query query) {
    RowTotals expected;
    for (std::uint64_t id = 0; id < documents; ++id) expected.add(id, words_per_document(store));
    const auto session = store.engine().documents();
    return measured_within_seconds(store.options, 100, [&](std::uint64_t n) {
        store.expect(std::invoke(query, *session, prefix) == expected, "the documents with a prefix", n);
    });
}

} // namespace

// One word in 26 has the prefix, so the query meets each document many times.
std::vector<Measurements> search_words(MeasuredStore& store) {
    Random random(39);
    for (std::uint64_t id = 0; id < documents; ++id) {
        Document document{.id = id};
        for (std::uint64_t n = 0; n < words_per_document(store); ++n)
            document.words.push_back(static_cast<char>('a' + n % 26) + std::to_string(random.below(1'000'000)));
        store.engine().documents()->insert(document);
    }
    store.engine().wait_until_idle();
    return {query_documents(store, &DocumentSession::search)};
}

std::vector<Measurements> scan_words(MeasuredStore& store) { return {query_documents(store, &DocumentSession::scan)}; }

// The result is the share of conflicts. The rate only reflects the pauses.
std::vector<Measurements> auto_increment(MeasuredStore& store) {
    using namespace std::chrono_literals;
    constexpr std::uint64_t transactions = 20;
    const auto session = store.engine().tickets();
    std::packaged_task insert_steadily([other = store.engine().tickets()](const std::stop_token& stop) {
        std::vector<std::uint64_t> ids;
        for (; !stop.stop_requested(); std::this_thread::sleep_for(10ms)) ids.push_back(other->insert());
        return ids;
    });
    auto inserted = insert_steadily.get_future();
    std::jthread inserter(std::move(insert_steadily));
    std::vector<std::uint64_t> ids;
    Measurements figures = measured(transactions, 1, [&](std::uint64_t) {
        if (const auto id = session->insert_in_transaction([] { std::this_thread::sleep_for(25ms); }))
            ids.push_back(*id);
    });
    figures.conflict_ratio = static_cast<double>(transactions - ids.size()) / transactions;
    inserter.request_stop();
    for (const std::uint64_t id : inserted.get()) ids.push_back(id);
    store.expect(std::set(ids.begin(), ids.end()).size() == ids.size() && session->count() == ids.size(),
                 "one row and a new id per commit", ids.size());
    return {figures};
}

} // namespace bench::work
