#include <kvilt/core/result.hpp>

#include <doctest/doctest.h>

#include <exception>
#include <sstream>
#include <string>

using namespace kvilt;

namespace {

Result<int> refused() { return failure(Errc::not_found, "open store", "shop holds no store"); }

} // namespace

TEST_CASE("value() on an error throws an exception with the error's message") {
    try {
        static_cast<void>(refused().value());
        FAIL("nothing was thrown");
    } catch (const std::exception& exception) {
        CHECK(std::string(exception.what()) == "open store: not found: shop holds no store");
    }
}

TEST_CASE("value() and constructors throw the same exception type and it carries the error") {
    try {
        Result<void>(std::unexpected(refused().error())).value();
        FAIL("nothing was thrown");
    } catch (const Exception& exception) {
        CHECK(exception.error() == Errc::not_found);
        CHECK(exception.error().subject == "shop holds no store");
    }
    CHECK_THROWS_AS(throw Exception(refused().error()), std::bad_expected_access<void>);
}

TEST_CASE("reason() is the message without operation and code") {
    const Error full{Errc::full, 28, "write", "log-000001"};
    CHECK(full.message() == "write: no space: " + full.reason());
    CHECK(full.reason() == "log-000001 (No space left on device)");
    CHECK(Error{Errc::closed, 0, "put"}.message() == "put: closed");
    CHECK(Error{Errc::closed, 0, "put"}.reason().empty());
}

TEST_CASE("an Answer converts to and from a Result and distinguishes false from an error") {
    const auto contains = [](Result<bool> stored) -> Answer<bool> { return stored; };
    const Result<bool> no = contains(false);
    CHECK(no.value() == false);
    const Result<bool> failed = contains(failure(Errc::io, "read"));
    CHECK(failed.error() == Errc::io);
    CHECK_THROWS_AS(static_cast<void>(contains(failed).value()), Exception);

    const auto negate = [&](Result<bool> stored) -> Answer<bool> {
        KVILT_TRY(contains(stored));
        KVILT_TRY_ASSIGN(present, contains(stored));
        return !present;
    };
    CHECK(negate(false).value());
    CHECK(negate(failed).error() == Errc::io);
    const Answer<std::optional<int>> found = std::optional(7);
    CHECK(found.value_or(std::nullopt) == 7);
    CHECK(Answer<std::optional<int>>(failure(Errc::io, "read")).value_or(std::nullopt) == std::nullopt);
    CHECK(contains(failed).value_or(true));
    static_assert(sizeof(Answer<bool>) == sizeof(Result<bool>));
}

TEST_CASE("an Answer with a container can be tested for success, and hands its value to a loop") {
    using Letters = Answer<std::string>;
    CHECK(static_cast<bool>(Letters(std::string())));
    CHECK_FALSE(static_cast<bool>(Letters(failure(Errc::io, "read"))));
    CHECK(Letters(failure(Errc::io, "read")).value_or("none") == "none");
    static_assert(std::same_as<decltype(Letters().value()), std::string>);
    static_assert(std::same_as<decltype(*Letters()), std::string>);
}

TEST_CASE("an Answer compares with values and results, from either side") {
    const auto equal = [](const auto& a, const auto& b) { return a == b && b == a && !(a != b) && !(b != a); };
    const auto differ = [](const auto& a, const auto& b) { return a != b && b != a && !(a == b) && !(b == a); };
    using Count = Answer<std::uint64_t>;
    const Count one(1);
    const Count failed = failure(Errc::io, "read");
    CHECK(one == 1U);
    CHECK(equal(one, 1));
    CHECK(equal(one, std::uint64_t{1}));
    CHECK(equal(one, one));
    CHECK(equal(one, Result<std::uint64_t>(1)));
    CHECK(differ(one, 2));
    CHECK(differ(one, failed));
    CHECK(differ(failed, 0));
    CHECK(differ(failed, failed));

    using Text = std::optional<std::string>;
    const Answer<Text> found = Text("x");
    CHECK(equal(found, "x"));
    CHECK(equal(found, std::string("x")));
    CHECK(equal(found, Text("x")));
    CHECK(equal(found, found));
    CHECK(differ(found, std::nullopt));
    CHECK(equal(Answer<Text>(), std::nullopt));
    CHECK(equal(Answer<Text>(), Text()));
    CHECK(differ(Answer<Text>(failure(Errc::io, "read")), std::nullopt));
}

TEST_CASE("an error prints its message and can be moved out of an exception") {
    Exception exception(refused().error());
    std::ostringstream stream;
    stream << exception.error();
    CHECK(stream.str() == "open store: not found: shop holds no store");
    CHECK(std::move(exception).error().message() == stream.str());
}

TEST_CASE("an Errc converts to a std::error_code of its own category") {
    const std::error_code code = refused().error().code;
    CHECK(code == Errc::not_found);
    CHECK(code != Errc::exists);
    CHECK(code != std::error_code(code.value(), std::generic_category()));
    CHECK(std::string(code.category().name()) == "kvilt");
    CHECK(code.message() == "not found");
    CHECK(code.category().message(256 + code.value()) == "unnamed error");
}
