// Measures what the machine can do, in the same run as the engines. No store is faster than these limits.
#pragma once

#include <string>

namespace bench {

// Medians. The memory uses huge pages if possible, so that a load measures a cache miss and not address translation.
struct Limits {
    double memory_load_ns = 0;        // dependent loads over a random cycle of 512 MiB
    double copy_bytes_per_s = 0;      // memcpy from memory to memory
    double checksum_bytes_per_s = 0;  // XXH3 of what is in memory
    double checksum_132_bytes_ns = 0; // XXH3 of a record that is in cache
    double append_fresh_ns = 0;       // copying 132 bytes into a new mapped file with reserved space
    double append_recycled_ns = 0;    // the same into a file whose pages exist
    double touch_page_ns = 0;         // first access to a page of a mapped file that is in memory and in the page table
    double write_132_bytes_ns = 0;    // write(2) at a file's end
    double write_64_kib_ns = 0;
    double pread_4_kib_ns = 0;    // at random, from the page cache
    double sync_132_bytes_ns = 0; // pwrite and fdatasync within a file that was written before
    // The device itself, with direct I/O. These are 0 if the file system does not support that.
    double device_write_bytes_per_s = 0; // sequential writes of 2 MiB
    double device_reads_per_s_1 = 0;     // random reads of 4 KiB, at queue depth 1
    double device_reads_per_s_32 = 0;    // the same with 32 threads

    // Calls visit(name, number) for each figure.
    template <class Self, class Visitor>
    static void for_each(Self& self, Visitor visit) {
        visit("memory_load_ns", self.memory_load_ns);
        visit("copy_bytes_per_s", self.copy_bytes_per_s);
        visit("checksum_bytes_per_s", self.checksum_bytes_per_s);
        visit("checksum_132_bytes_ns", self.checksum_132_bytes_ns);
        visit("append_fresh_ns", self.append_fresh_ns);
        visit("append_recycled_ns", self.append_recycled_ns);
        visit("touch_page_ns", self.touch_page_ns);
        visit("write_132_bytes_ns", self.write_132_bytes_ns);
        visit("write_64_kib_ns", self.write_64_kib_ns);
        visit("pread_4_kib_ns", self.pread_4_kib_ns);
        visit("sync_132_bytes_ns", self.sync_132_bytes_ns);
        visit("device_write_bytes_per_s", self.device_write_bytes_per_s);
        visit("device_reads_per_s_1", self.device_reads_per_s_1);
        visit("device_reads_per_s_32", self.device_reads_per_s_32);
    }
};

// Takes some seconds, 512 MiB of memory and 1 GiB of the directory's disk, and frees them at the end. Errors throw.
Limits measure_limits(const std::string& directory);

// Returns one line for each limit.
std::string to_text(const Limits& limits);
// Returns a JSON object with the names of the struct's members.
std::string to_json(const Limits& limits);

} // namespace bench
