// A time-series store: several threads write what sensors measure, the process is killed, and the next one answers
// questions about one sensor and a range of time. Each question asks one shard of four. Old readings are erased at
// once, and a sensor that is silent for ten minutes counts as lost.
#include <kvilt/kvilt.hpp>

#include "run_until_killed.hpp"
#include <filesystem>
#include <iostream>
#include <thread>

using namespace std::chrono_literals;

using Archive = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped, kvilt::table::Lsm<>,
                             kvilt::partition::HashMod, kvilt::replication::None, kvilt::conflict::Expiring>;

struct Reading {
    std::string sensor;
    std::int64_t second = 0;
    double celsius = 0;
};

// The rows of one sensor are together, sorted by time.
using Readings = kvilt::Table<Reading, kvilt::PrimaryKey<&Reading::sensor, &Reading::second>, Archive>;

constexpr std::int64_t minute = 60;
constexpr std::int64_t day = 24 * 60 * minute;

class Weather {
public:
    explicit Weather(Archive& archive)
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
        for (const Reading& reading : readings_.query(sensor).from(from).below(to))
            warmest = std::max(warmest, reading.celsius);
        return warmest;
    }

    // For a web page with the newest readings first. The token of one page leads to the next one, at any later time.
    auto page(const std::string& sensor, const std::string& token) const {
        return readings_.query(sensor).reverse().after(token).limit(100).page().value();
    }

    void correct(const std::string& sensor, std::int64_t second, double by) {
        readings_.update(sensor, second, [&](Reading& reading) { reading.celsius += by; }).value();
    }

    // Takes no longer for a year than for a minute.
    void forget_before(const std::string& sensor, std::int64_t second) {
        readings_.erase(readings_.query(sensor).below(second)).value();
    }

private:
    Readings readings_;
    kvilt::Map<std::string, std::int64_t, Archive> active_; // the last second of each sensor that is not lost
};

void measure() {
    auto archive = Archive::open("weather").value();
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

    auto archive = Archive::open("weather").value();
    Weather weather(archive);
    expect(weather.latest("garden")->second == 2 * day - minute, "what was written survives a killed process");
    expect(weather.is_active("garden") && !weather.is_active("roof"), "only the roof has sent nothing");
    weather.correct("garden", day, 1.5);
    expect(weather.warmest("garden", day, 2 * day) == 21.5, "a range of time has its warmest moment");
    expect(weather.warmest("cellar", day, 2 * day) == 20, "another sensor has its own rows");

    weather.forget_before("garden", day);
    std::size_t pages = 0;
    std::size_t rows = 0;
    for (std::string token; pages == 0 || !token.empty(); ++pages) {
        const auto page = weather.page("garden", token);
        rows += page.rows.size();
        token = page.next;
    }
    std::cout << rows << " readings of the garden are left, on " << pages << " pages\n";
    expect(rows == 1440 && pages == 15, "old readings are gone, and each of the others is on one page");
}
