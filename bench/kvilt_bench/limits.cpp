#include "limits.hpp"

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/storage/checksum.hpp>

#include "../measuring.hpp"
#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <fcntl.h>
#include <future>
#include <iomanip>
#include <numeric>
#include <random>
#include <sstream>
#include <sys/mman.h>
#include <system_error>
#include <unistd.h>
#include <utility>
#include <vector>

namespace bench {
namespace {

using kvilt::operator""_KiB;
using kvilt::operator""_MiB;

constexpr std::size_t record_bytes = 132; // a key of 16 bytes, a value of 100 bytes, and the header of a log record
constexpr std::size_t file_bytes = 64_MiB;
constexpr int repeats = 5;

[[noreturn]] void fail(const std::string& what) { throw std::system_error(errno, std::generic_category(), what); }

double nanoseconds(auto work) {
    const auto began = std::chrono::steady_clock::now();
    work();
    return std::chrono::duration<double, std::nano>(std::chrono::steady_clock::now() - began).count();
}

double median_nanoseconds(int times, auto work) {
    std::vector<double> all;
    for (int n = 0; n < times; ++n) all.push_back(nanoseconds(work));
    return median(std::move(all));
}

// Prevents the compiler from removing the computation of `value`.
void do_not_optimize(std::uint64_t value) { asm volatile("" : : "r"(value) : "memory"); }

// A mapping of anonymous memory, or shared with a file.
class Mapping {
public:
    Mapping(std::size_t bytes, int flags, int file) : bytes_(bytes) {
        void* const made = ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, flags, file, 0);
        if (made == MAP_FAILED) fail("mapping " + std::to_string(bytes) + " bytes");
        data_ = static_cast<char*>(made);
        ::madvise(made, bytes, MADV_HUGEPAGE); // only a hint
    }
    ~Mapping() { ::munmap(data_, bytes_); }
    Mapping(const Mapping&) = delete;
    Mapping& operator=(const Mapping&) = delete;

    static Mapping memory(std::size_t bytes) { return {bytes, MAP_PRIVATE | MAP_ANONYMOUS, -1}; }

    char* data() const noexcept { return data_; }
    std::size_t size() const noexcept { return bytes_; }

private:
    char* data_ = nullptr;
    std::size_t bytes_;
};

// A file that is unlinked at once, so that nothing is left behind.
class File {
public:
    explicit File(const std::string& directory) {
        std::string path = directory + "/kvilt-limits-XXXXXX";
        handle_ = ::mkostemp(path.data(), O_CLOEXEC);
        if (handle_ < 0) fail("making a file in " + directory);
        ::unlink(path.c_str());
    }
    ~File() { ::close(handle_); }
    File(const File&) = delete;
    File& operator=(const File&) = delete;

    int handle() const noexcept { return handle_; }

    void reserve(std::size_t bytes) const {
        if (const int error = ::posix_fallocate(handle_, 0, static_cast<off_t>(bytes)); error != 0) {
            errno = error;
            fail("reserving " + std::to_string(bytes) + " bytes of a file");
        }
    }
    void write(const char* data, std::size_t size) const {
        if (::write(handle_, data, size) != static_cast<ssize_t>(size)) fail("write");
    }
    void write_at(std::size_t offset, const char* data, std::size_t size) const {
        if (::pwrite(handle_, data, size, static_cast<off_t>(offset)) != static_cast<ssize_t>(size)) fail("pwrite");
    }
    void read_at(std::size_t offset, char* data, std::size_t size) const {
        if (::pread(handle_, data, size, static_cast<off_t>(offset)) != static_cast<ssize_t>(size)) fail("pread");
    }
    void sync() const {
        if (::fdatasync(handle_) != 0) fail("fdatasync");
    }

private:
    int handle_ = -1;
};

// Builds one random cycle through all cache lines (Sattolo's shuffle): the address of each load is the result of the
// load before it.
double memory_load(const Mapping& memory) {
    struct alignas(64) Line {
        std::uint64_t next;
    };
    const std::size_t count = memory.size() / sizeof(Line);
    auto* const lines = reinterpret_cast<Line*>(memory.data());
    for (std::size_t n = 0; n < count; ++n) lines[n].next = n;
    std::minstd_rand random(1); // a fast generator of low quality is enough here
    for (std::size_t n = count - 1; n > 0; --n) std::swap(lines[n].next, lines[random() % n].next);

    constexpr std::size_t loads = 1'000'000;
    std::uint64_t at = 0;
    const double all = median_nanoseconds(3, [&] {
        for (std::size_t n = 0; n < loads; ++n) at = lines[at].next;
        do_not_optimize(at);
    });
    return all / loads;
}

void measure_memory(Limits& limits) {
    const Mapping memory = Mapping::memory(512_MiB);
    limits.memory_load_ns = memory_load(memory);

    const std::size_t half = memory.size() / 2;
    const double copied = median_nanoseconds(repeats, [&] {
        std::memcpy(memory.data() + half, memory.data(), half);
        do_not_optimize(static_cast<std::uint64_t>(memory.data()[half]));
    });
    limits.copy_bytes_per_s = static_cast<double>(half) / copied * 1e9;
    const double summed =
        median_nanoseconds(repeats, [&] { do_not_optimize(kvilt::ext::checksum64({memory.data(), half}, 0)); });
    limits.checksum_bytes_per_s = static_cast<double>(half) / summed * 1e9;

    constexpr std::size_t records = 1'000'000;
    std::uint64_t sum = 0; // the input of the next checksum, so that they do not overlap
    const double small = median_nanoseconds(repeats, [&] {
        for (std::size_t n = 0; n < records; ++n) sum = kvilt::ext::checksum64({memory.data(), record_bytes}, sum);
        do_not_optimize(sum);
    });
    limits.checksum_132_bytes_ns = small / records;
}

void append_all(const Mapping& file, const char* record) {
    for (std::size_t at = 0; at + record_bytes <= file.size(); at += record_bytes)
        std::memcpy(file.data() + at, record, record_bytes);
    do_not_optimize(static_cast<std::uint64_t>(file.data()[0]));
}

void measure_mapped(Limits& limits, const std::string& directory, const char* record) {
    constexpr double records = file_bytes / record_bytes;
    std::vector<double> fresh;
    std::vector<double> recycled;
    for (int n = 0; n < 3; ++n) {
        const File file(directory);
        file.reserve(file_bytes);
        const Mapping mapping(file_bytes, MAP_SHARED, file.handle());
        fresh.push_back(nanoseconds([&] { append_all(mapping, record); }));
        recycled.push_back(nanoseconds([&] { append_all(mapping, record); }));
    }
    limits.append_fresh_ns = median(std::move(fresh)) / records;
    limits.append_recycled_ns = median(std::move(recycled)) / records;
}

// On a virtual machine whose page tables the host copies, the first access to a page makes the host complete its copy.
// That takes microseconds and does not count as a page fault.
void measure_touch(Limits& limits, const std::string& directory, const std::vector<char>& bytes) {
    constexpr std::size_t page_bytes = 4_KiB;
    constexpr std::size_t pages = 256_MiB / page_bytes;
    const File file(directory);
    for (std::size_t at = 0; at < 256_MiB; at += bytes.size()) file.write(bytes.data(), bytes.size());
    const Mapping mapping(256_MiB, MAP_SHARED, file.handle());
#ifdef MADV_POPULATE_READ
    ::madvise(mapping.data(), mapping.size(), MADV_POPULATE_READ);
#endif
    std::vector<std::uint32_t> order(pages);
    std::iota(order.begin(), order.end(), 0);
    std::shuffle(order.begin(), order.end(), std::minstd_rand(1));
    std::uint64_t sum = 0;
    limits.touch_page_ns = nanoseconds([&] {
                               for (const std::uint32_t page : order)
                                   sum += static_cast<unsigned char>(mapping.data()[page * page_bytes]);
                               do_not_optimize(sum);
                           }) /
                           pages;
}

void measure_calls(Limits& limits, const std::string& directory, const std::vector<char>& bytes) {
    constexpr std::size_t small = 100'000;
    const File log(directory);
    limits.write_132_bytes_ns = nanoseconds([&] {
                                    for (std::size_t n = 0; n < small; ++n) log.write(bytes.data(), record_bytes);
                                }) /
                                small;

    constexpr std::size_t large = file_bytes / 64_KiB;
    const File file(directory);
    limits.write_64_kib_ns = nanoseconds([&] {
                                 for (std::size_t n = 0; n < large; ++n) file.write(bytes.data(), 64_KiB);
                             }) /
                             large;

    std::array<char, 4_KiB> page{};
    std::minstd_rand random(1);
    limits.pread_4_kib_ns =
        nanoseconds([&] {
            for (std::size_t n = 0; n < small; ++n)
                file.read_at(random() % (file_bytes / page.size()) * page.size(), page.data(), page.size());
        }) /
        small;
}

// Stops after two seconds, because some devices take ten milliseconds for a sync.
void measure_sync(Limits& limits, const std::string& directory, const std::vector<char>& bytes) {
    constexpr std::size_t times = 200;
    constexpr double nanoseconds_max = 2e9;
    const File file(directory);
    file.write(bytes.data(),
               64_KiB); // writing to space that was only reserved changes its state, which a sync must write too
    file.sync();
    std::vector<double> all;
    double spent = 0;
    for (std::size_t n = 0; n < times && spent < nanoseconds_max; ++n) {
        all.push_back(nanoseconds([&] {
            file.write_at(n * record_bytes, bytes.data(), record_bytes);
            file.sync();
        }));
        spent += all.back();
    }
    limits.sync_132_bytes_ns = median(std::move(all));
}

double direct_reads_per_second(const File& file, std::size_t bytes, unsigned threads, std::size_t each) {
    const Mapping pages = Mapping::memory(threads * 4_KiB);
    const double spent = nanoseconds([&] {
        std::vector<std::future<void>> readers;
        for (unsigned thread = 0; thread < threads; ++thread)
            readers.push_back(std::async(std::launch::async, [&, thread] {
                for (std::size_t n = 0; n < each; ++n) {
                    const std::size_t page = kvilt::ext::mix(threads + thread, n) % (bytes / 4_KiB);
                    file.read_at(page * 4_KiB, pages.data() + thread * 4_KiB, 4_KiB);
                }
            }));
        for (std::future<void>& reader : readers) reader.get();
    });
    return static_cast<double>(threads * each) / spent * 1e9;
}

void measure_device(Limits& limits, const std::string& directory) {
    constexpr std::size_t bytes = 1024_MiB;
    const File file(directory);
    if (::fcntl(file.handle(), F_SETFL, O_DIRECT) != 0) return;
    const Mapping chunk = Mapping::memory(2_MiB);
    std::memset(chunk.data(), 'x', chunk.size());
    const double writing = nanoseconds([&] {
        for (std::size_t at = 0; at < bytes; at += chunk.size()) file.write(chunk.data(), chunk.size());
        file.sync();
    });
    limits.device_write_bytes_per_s = bytes / writing * 1e9;
    limits.device_reads_per_s_1 = direct_reads_per_second(file, bytes, 1, 20'000);
    limits.device_reads_per_s_32 = direct_reads_per_second(file, bytes, 32, 3000);
}

} // namespace

Limits measure_limits(const std::string& directory) {
    Limits limits;
    const std::vector<char> bytes(64_KiB, 'x');
    measure_sync(limits, directory, bytes); // first, while there are no dirty pages to be written
    measure_memory(limits);
    measure_mapped(limits, directory, bytes.data());
    measure_touch(limits, directory, bytes);
    measure_calls(limits, directory, bytes);
    measure_device(limits, directory);
    return limits;
}

std::string to_text(const Limits& limits) {
    std::ostringstream text;
    text << std::fixed << std::setprecision(1);
    Limits::for_each(limits, [&](const std::string& name, double number) {
        const bool bandwidth = name.ends_with("_bytes_per_s");
        text << std::left << std::setw(26) << name << std::right << std::setw(12) << (bandwidth ? number / 1e9 : number)
             << (bandwidth ? " GB" : "") << '\n';
    });
    return text.str();
}

std::string to_json(const Limits& limits) {
    std::ostringstream text;
    text << std::fixed << std::setprecision(1);
    const char* before = "{\n";
    Limits::for_each(limits, [&](const char* name, double number) {
        text << before << "  \"" << name << "\": " << number;
        before = ",\n";
    });
    text << "\n}";
    return text.str();
}

} // namespace bench
