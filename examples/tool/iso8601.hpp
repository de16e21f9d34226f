// Converts tick counts to ISO 8601 and back. The arithmetic works on decimal text, so that it is exact for every unit
// and count type, and cannot overflow.
#pragma once

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tool::iso8601 {

using Text = std::optional<std::string>; // empty if there is no exact result

enum class Form : std::uint8_t { duration, utc, local };

inline constexpr std::int64_t day_seconds = 86'400;

// Consumes text from the left. A mismatch is remembered until done().
class Scanner {
public:
    explicit Scanner(std::string_view text) : rest_(text) {}

    bool take(char c) {
        if (!rest_.starts_with(c)) return false;
        rest_.remove_prefix(1);
        return true;
    }
    Scanner& skip(char c) {
        require(take(c));
        return *this;
    }
    std::string_view digits() {
        const std::string_view found = rest_.substr(0, rest_.find_first_not_of("0123456789"));
        rest_.remove_prefix(found.size());
        require(!found.empty());
        return found;
    }
    // A `width` of 0 allows any number of digits. Returns 0 after a mismatch.
    std::int64_t number(std::int64_t highest, std::size_t width = 0) {
        const std::string_view found = digits();
        std::int64_t value = -1;
        std::from_chars(found.data(), found.data() + found.size(), value);
        require(value >= 0 && value <= highest && (width == 0 || found.size() == width));
        return good_ ? value : 0;
    }
    // Returns the digits after a decimal point, without trailing zeros.
    std::string fraction() {
        const std::string_view found = take('.') ? digits() : "";
        return std::string(found.substr(0, found.find_last_not_of('0') + 1));
    }
    std::chrono::year_month_day date() {
        const std::chrono::year year(static_cast<int>(number(9'999, 4)));
        const auto month = static_cast<int>(skip('-').number(12, 2));
        const auto found = year / month / static_cast<int>(skip('-').number(31, 2));
        require(found.ok());
        return good_ ? found : year / 1 / 1;
    }
    void require(bool holds) { good_ = good_ && holds; }
    bool has_more() const { return good_ && !rest_.empty(); }
    bool done() const { return good_ && rest_.empty(); }

private:
    std::string_view rest_;
    bool good_ = true;
};

inline std::string padded(std::int64_t number, std::size_t width = 2) {
    const std::string text = std::to_string(number);
    return std::string(width - std::min(width, text.size()), '0') + text;
}

inline std::string with_point(const std::string& fraction) { return fraction.empty() ? "" : "." + fraction; }

// Returns the digits of 1 - 0.fraction. The last digit must not be 0.
inline std::string complement(std::string fraction) {
    for (char& digit : fraction) digit = static_cast<char>('9' - digit + '0');
    ++fraction.back();
    return fraction;
}

// Multiplies a decimal number by factor / divisor, both of which are between 1 and 10^18.
inline Text rescale(std::string_view number, std::uint64_t factor, std::uint64_t divisor, bool may_round) {
    constexpr std::size_t extra_digits_max = 64;
    Scanner from(number);
    const std::string sign = from.take('-') ? "-" : "";
    std::string digits = std::string(19, '0').append(from.digits());
    const std::size_t point = digits.size();
    digits += from.fraction();
    if (!from.done()) return {};
    std::uint64_t carry = 0;
    for (std::size_t n = digits.size(); n-- > 0; carry /= 10) {
        carry += static_cast<std::uint64_t>(digits[n] - '0') * factor;
        digits[n] = static_cast<char>('0' + carry % 10);
    }
    std::string result;
    for (std::size_t n = 0; n < digits.size() + (carry != 0 ? extra_digits_max : 0); ++n, carry %= divisor) {
        carry = 10 * carry + static_cast<std::uint64_t>(n < digits.size() ? digits[n] - '0' : 0);
        result += static_cast<char>('0' + carry / divisor);
    }
    if (carry != 0 && !may_round) return {};
    result.resize(std::max(point, result.find_last_not_of('0') + 1));
    const std::size_t first = std::min(point - 1, result.find_first_not_of('0'));
    return sign + result.substr(first, point - first) + with_point(result.substr(point));
}

// The length of a tick in seconds, parsed from text such as "1/1000".
struct Period {
    explicit Period(std::string_view text) {
        constexpr std::int64_t highest = 1'000'000'000'000'000'000;
        Scanner from(text);
        num = static_cast<std::uint64_t>(from.number(highest));
        den = static_cast<std::uint64_t>(from.skip('/').number(highest));
    }
    bool ok() const { return num != 0 && den != 0; }

    std::uint64_t num = 0;
    std::uint64_t den = 0;
};

// Small enough that sums of days, hours, minutes and seconds cannot overflow.
inline constexpr std::int64_t count_max = 10'000'000'000'000;

inline std::string format_duration(std::int64_t seconds, const std::string& fraction) {
    const auto unit = [](std::int64_t count, char letter) { return count == 0 ? "" : std::to_string(count) + letter; };
    std::string time = unit(seconds / 3'600 % 24, 'H') + unit(seconds / 60 % 60, 'M');
    if (seconds % 60 != 0 || seconds == 0 || !fraction.empty())
        time += std::to_string(seconds % 60) + with_point(fraction) + 'S';
    return 'P' + unit(seconds / day_seconds, 'D') + (time.empty() ? "" : "T") + time;
}

// Returns seconds. Years and months are rejected, because their length varies.
inline Text parse_duration(Scanner from) {
    const std::string sign = from.take('-') ? "-" : "";
    from.require(from.skip('P').has_more());
    std::int64_t seconds = 0;
    std::string fraction;
    if (!from.take('T')) {
        seconds = from.number(count_max) * day_seconds;
        if (from.skip('D').done()) return sign + std::to_string(seconds);
        from.skip('T');
    }
    std::int64_t previous = day_seconds;
    do {
        const std::int64_t count = from.number(count_max);
        fraction = from.fraction();
        const std::int64_t unit = from.take('H') ? 3'600 : from.take('M') ? 60 : from.take('S') ? 1 : previous;
        from.require(unit < previous && (unit == 1 || fraction.empty()));
        seconds += count * unit;
        previous = unit;
    } while (from.has_more());
    return from.done() ? Text(sign + std::to_string(seconds) + with_point(fraction)) : Text();
}

// Returns seconds since 1970. A date alone stands for midnight.
inline Text parse_time(Scanner from, Form form) {
    const auto hours_and_minutes = [&] {
        const std::int64_t hours = from.number(23, 2);
        return 3'600 * hours + 60 * from.skip(':').number(59, 2);
    };
    std::int64_t seconds = day_seconds * std::chrono::sys_days(from.date()).time_since_epoch().count();
    std::string fraction;
    if (from.take('T')) {
        seconds += hours_and_minutes();
        if (from.take(':')) {
            seconds += from.number(59, 2);
            fraction = from.fraction();
        }
        if (form == Form::utc && !from.take('Z')) {
            const bool is_west = from.take('-');
            if (!is_west) from.skip('+');
            seconds += (is_west ? 1 : -1) * hours_and_minutes();
        }
    }
    if (!from.done()) return {};
    if (seconds >= 0 || fraction.empty()) return std::to_string(seconds) + with_point(fraction);
    return '-' + std::to_string(-seconds - 1) + with_point(complement(fraction));
}

// `ticks` is a decimal number without an exponent. Times must lie in the years 0 to 9999.
inline Text format(std::string_view ticks, Period period, Form form) {
    const Text scaled = period.ok() && ticks != "-0" ? rescale(ticks, period.num, period.den, false) : Text();
    if (!scaled) return {};
    Scanner from(*scaled);
    const bool is_negative = from.take('-');
    std::int64_t seconds = from.number(count_max);
    std::string fraction = from.fraction();
    if (!from.done()) return {};
    if (form == Form::duration) return (is_negative ? "-" : "") + format_duration(seconds, fraction);
    if (is_negative) seconds = -seconds - (fraction.empty() ? 0 : 1);
    if (is_negative && !fraction.empty()) fraction = complement(fraction);

    using namespace std::chrono;
    const sys_days midnight = floor<days>(sys_seconds(std::chrono::seconds(seconds)));
    if (midnight < sys_days(year(0) / 1 / 1) || midnight > sys_days(year(9'999) / 12 / 31)) return {};
    const year_month_day date(midnight);
    seconds -= day_seconds * midnight.time_since_epoch().count();
    std::string text =
        padded(int{date.year()}, 4) + '-' + padded(unsigned{date.month()}) + '-' + padded(unsigned{date.day()});
    if (period.num % day_seconds == 0 && seconds == 0 && fraction.empty()) return text;
    return text + 'T' + padded(seconds / 3'600) + ':' + padded(seconds / 60 % 60) + ':' + padded(seconds % 60) +
           with_point(fraction) + (form == Form::utc ? "Z" : "");
}

// The inverse of format(). The result has a fraction if the time lies between two ticks.
inline Text parse(std::string_view text, Period period, Form form) {
    const Text seconds = form == Form::duration ? parse_duration(Scanner(text)) : parse_time(Scanner(text), form);
    return seconds && period.ok() ? rescale(*seconds, period.den, period.num, true) : Text();
}

} // namespace tool::iso8601
