// A time-series store. Several threads record sensor readings, the process is killed, and the restarted process runs
// range queries. Old readings are dropped with a range delete, and a TTL marks a sensor as inactive after ten minutes
// of silence.
#include <kvilt/kvilt.hpp>

#include "../run_until_killed.hpp"
#include <filesystem>
#include <iostream>
#include <thread>

using namespace std::chrono_literals;

struct Reading {
    std::string sensor;
    std::int64_t second = 0;
    double celsius = 0;
};

// The primary key keeps each sensor's rows together, sorted by time.
using Readings = kvilt::Table<Reading, kvilt::PrimaryKey<&Reading::sensor, &Reading::second>>;

constexpr std::int64_t minute = 60;
constexpr std::int64_t day = 24 * 60 * minute;

class Weather {
public:
    explicit Weather(kvilt::Database& archive)
        : readings_(Readings::open(archive, "readings").value()),
          active_(kvilt::Map<std::string, std::int64_t>::open(archive, "active").value()) {}

    void record(const Reading& reading) {
        readings_.put(reading).value();
        active_.put(reading.sensor, reading.second, {.expires_in = 10min}).value();
    }

    bool is_active(const std::string& sensor) const { return active_.contains(sensor).value(); }

    std::optional<Reading> latest(const std::string& sensor) const {
        return readings_.query(sensor).reverse().first().value();
    }

    double warmest(const std::string& sensor, std::int64_t from, std::int64_t to) const {
        double warmest = -273.15;
        for (const Reading& reading : readings_.query(sensor).at_least(from).less_than(to))
            warmest = std::max(warmest, reading.celsius);
        return warmest;
    }

    // Returns 100 readings, newest first. Each page carries a token for the next page, and tokens never expire.
    kvilt::Page<Reading> page(const std::string& sensor, const kvilt::PageToken& token) const {
        return readings_.query(sensor).reverse().after(token).limit(100).page().value();
    }

    void correct(const std::string& sensor, std::int64_t second, double by) {
        readings_.update(sensor, second, [&](Reading& reading) { reading.celsius += by; }).value();
    }

    // A range delete: erasing a year of readings takes no longer than erasing a minute's worth.
    void forget_before(const std::string& sensor, std::int64_t second) {
        readings_.erase(readings_.query(sensor).less_than(second)).value();
    }

private:
    Readings readings_;
    kvilt::Map<std::string, std::int64_t> active_; // the time of each active sensor's latest reading
};

void measure() {
    auto archive = kvilt::Database::open("weather").value();
    Weather weather(archive);
    std::vector<std::thread> sensors;
    for (const char* sensor : {"attic", "cellar", "garden"})
        sensors.emplace_back([&weather, sensor] {
            for (std::int64_t n = 0; n < 2 * day / minute; ++n)
                weather.record({sensor, n * minute, 20 - static_cast<double>(n % 1440) / 100});
        });
    for (std::thread& sensor : sensors) sensor.join();
}

int main() {
    std::filesystem::remove_all("weather");
    run_until_killed(measure);

    auto archive = kvilt::Database::open("weather").value();
    Weather weather(archive);
    expect(weather.latest("garden")->second == 2 * day - minute, "the readings survived the crash");
    expect(weather.is_active("garden") && !weather.is_active("roof"), "only sensors that reported are active");
    weather.correct("garden", day, 1.5);
    expect(weather.warmest("garden", day, 2 * day) == 21.5, "a range query finds the corrected maximum");
    expect(weather.warmest("cellar", day, 2 * day) == 20, "other sensors are unaffected");

    weather.forget_before("garden", day);
    std::size_t pages = 0;
    std::size_t rows = 0;
    for (kvilt::PageToken token; pages == 0 || !token.empty(); ++pages) {
        const auto page = weather.page("garden", token);
        rows += page.rows.size();
        token = page.next;
    }
    std::cout << rows << " garden readings remain, on " << pages << " pages\n";
    expect(rows == 1440 && pages == 15, "the old readings are gone, and the rest appear on exactly one page each");
}
