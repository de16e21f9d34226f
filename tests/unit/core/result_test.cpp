#include <kvilt/core/result.hpp>

#include <doctest/doctest.h>

#include <exception>
#include <memory>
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
}

TEST_CASE("reason() is the message without operation and code") {
    const Error full{Errc::full, 28, "write", "log-000001"};
    CHECK(full.message() == "write: no space: " + full.reason());
    CHECK(full.reason() == "log-000001 (No space left on device)");
    CHECK(Error{Errc::closed, 0, "put"}.message() == "put: closed");
    CHECK(Error{Errc::closed, 0, "put"}.reason().empty());
}

TEST_CASE("a Result distinguishes false from an error") {
    const auto contains = [](Result<bool> stored) -> Result<bool> { return stored; };
    const Result<bool> no = contains(false);
    CHECK(no.value() == false);
    const Result<bool> failed = contains(failure(Errc::io, "read"));
    CHECK(failed.error() == Errc::io);
    CHECK_THROWS_AS(static_cast<void>(contains(failed).value()), Exception);

    const auto negate = [&](Result<bool> stored) -> Result<bool> {
        KVILT_TRY(contains(stored));
        KVILT_TRY_ASSIGN(present, contains(stored));
        return !present;
    };
    CHECK(negate(false).value());
    CHECK(negate(failed).error() == Errc::io);
    const Result<std::optional<int>> found = std::optional(7);
    CHECK(found.value_or(std::nullopt) == 7);
    CHECK(Result<std::optional<int>>(failure(Errc::io, "read")).value_or(std::nullopt) == std::nullopt);
    CHECK(contains(failed).value_or(true));
}

TEST_CASE("a Result converts to and from std::expected without mistaking success for a value") {
    const auto round_trip = []<class T>(Result<T> result) -> Result<T> {
        std::expected<T, Error> standard = std::move(result);
        return standard;
    };
    CHECK(round_trip(Result<bool>(false)).value() == false);
    CHECK(round_trip(Result<bool>(refused().error())).error() == Errc::not_found);
    CHECK(round_trip(Result<std::optional<bool>>()).value() == std::nullopt);
    CHECK(round_trip(Result<void>()).ok());
    CHECK(round_trip(Result<void>(refused().error())).error() == Errc::not_found);
    CHECK(*round_trip(Result<std::unique_ptr<int>>(std::make_unique<int>(7))).value() == 7);
    static_assert(!std::is_convertible_v<Result<int>, Result<void>> &&
                  !std::is_convertible_v<Result<void>, Result<bool>>);

    const auto twice = [](std::expected<int, Error> number) -> std::expected<int, Error> {
        KVILT_TRY_ASSIGN(once, number);
        return 2 * once;
    };
    const Result<int> two = 2;
    CHECK(twice(two).value() == 4);
    CHECK(twice(refused()).error() == Errc::not_found);
}

TEST_CASE("required() returns a value that exists, and tells a missing one from an error") {
    using Found = Result<std::optional<std::string>>;
    const Found found = "ann";
    CHECK(found.required() == "ann");
    CHECK(Found(found).required() == "ann");
    CHECK_THROWS_WITH(Found().required(), "required(): not found: the lookup found nothing");
    CHECK_THROWS_WITH(Found(failure(Errc::io, "read")).required(), "read: input/output error");
    static_assert(std::same_as<decltype(Found().required()), std::string>);
}

TEST_CASE("every access to the wrong side of a Result throws") {
    Result<std::string> text = refused().error();
    CHECK_THROWS_AS(*text, Exception);
    CHECK_THROWS_AS(text->clear(), Exception);
    text = "fine";
    CHECK_THROWS_AS(text.error(), Exception);
}

TEST_CASE("a Result stays valid if assigning to it throws") {
    struct Fragile {
        Fragile() = default;
        Fragile(const Fragile&) { throw std::bad_alloc(); }
        std::string text = std::string(100, 'x');
    };
    Result<Fragile> result(std::in_place);
    CHECK_THROWS_AS(result = Result<Fragile>(std::in_place), std::bad_alloc);
    CHECK(!result.ok());
}

TEST_CASE("a Result with a container can be tested for success, and hands its value to a loop") {
    using Letters = Result<std::string>;
    CHECK(static_cast<bool>(Letters(std::string())));
    CHECK_FALSE(static_cast<bool>(Letters(failure(Errc::io, "read"))));
    CHECK(Letters(failure(Errc::io, "read")).value_or("none") == "none");
    static_assert(std::same_as<decltype(Letters().value()), std::string>);
    static_assert(std::same_as<decltype(*Letters()), std::string>);
    using Lookup = Result<std::optional<std::string>>;
    static_assert(!std::is_reference_v<decltype(Lookup().value())> && !std::is_reference_v<decltype(*Lookup())>);
}

TEST_CASE("a Result compares with values and results, from either side") {
    const auto equal = [](const auto& a, const auto& b) { return a == b && b == a && !(a != b) && !(b != a); };
    const auto differ = [](const auto& a, const auto& b) { return a != b && b != a && !(a == b) && !(b == a); };
    using Count = Result<std::uint64_t>;
    const Count one(1);
    const Count failed = failure(Errc::io, "read");
    CHECK(one == 1U);
    CHECK(equal(one, 1));
    CHECK(equal(one, std::uint64_t{1}));
    CHECK(equal(one, one));
    CHECK(differ(one, 2));
    CHECK_THROWS_AS(differ(one, failed), Exception);
    CHECK_THROWS_AS(differ(failed, 0), Exception);

    using Text = std::optional<std::string>;
    const Result<Text> found = Text("x");
    CHECK(equal(found, "x"));
    CHECK(equal(found, std::string("x")));
    CHECK(equal(found, Text("x")));
    CHECK(equal(found, found));
    CHECK(differ(found, std::nullopt));
    CHECK(equal(Result<Text>(), std::nullopt));
    CHECK(equal(Result<Text>(), Text()));
    CHECK_THROWS_AS(differ(Result<Text>(failure(Errc::io, "read")), std::nullopt), Exception);
}

TEST_CASE("an error prints its message") {
    Exception exception(refused().error());
    std::ostringstream stream;
    stream << exception.error();
    CHECK(stream.str() == "open store: not found: shop holds no store");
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
