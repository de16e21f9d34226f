#include "collections.hpp"
#include <stdexcept>

namespace bench {

std::unique_ptr<LoadSession> Engine::load(bool) { throw std::logic_error("this engine has no bulk load"); }

std::unique_ptr<Secondary> Engine::secondary() { throw std::logic_error("this engine has no secondaries"); }

std::unique_ptr<TransactionSession> Engine::transactions() {
    throw std::logic_error("this engine was opened without transactions, or has none");
}

std::unique_ptr<RowSession> Engine::rows() {
    throw std::logic_error("this engine was opened without rows, or has none");
}

std::unique_ptr<DocumentSession> Engine::documents() {
    throw std::logic_error("this engine has no multi-valued indexes");
}

std::unique_ptr<TicketSession> Engine::tickets() { throw std::logic_error("this engine does not assign ids"); }

std::unique_ptr<ExpirySession> Engine::expiry() {
    throw std::logic_error("this engine was opened without expiry, or has none");
}

std::unique_ptr<SeriesSession> Engine::series() { throw std::logic_error("this engine has no time series"); }

void RowSession::erase_below(std::uint64_t) { throw std::logic_error("this engine does not erase rows in bulk"); }

void RowSession::migrate() { throw std::logic_error("this engine does not migrate rows"); }

} // namespace bench
