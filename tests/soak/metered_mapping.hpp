// Counts the pages that are read and written through a mapping, by protecting them and catching the faults. The
// kernel's own counts would depend on the file system, on fault-around and on memory pressure.
#pragma once

#include "machine.hpp"
#include <csignal>
#include <sys/mman.h>

namespace soak {

class MeteredMapping final : public kvilt::Mapping {
public:
    MeteredMapping(Counts& counts, std::shared_ptr<Inode> inode, std::unique_ptr<Mapping> real)
        : counts_(counts), inode_(std::move(inode)), real_(std::move(real)) {
        struct sigaction action{};
        action.sa_flags = SA_SIGINFO;
        action.sa_sigaction = [](int, siginfo_t* fault, void*) {
            const auto found = all_.lower_bound(static_cast<char*>(fault->si_addr));
            if (found == all_.end() || !found->second->admit(static_cast<char*>(fault->si_addr)))
                std::signal(SIGSEGV, SIG_DFL);
        };
        ::sigaction(SIGSEGV, &action, nullptr);
        all_[data()] = this;
        protect();
    }
    ~MeteredMapping() override { all_.erase(data()); }

    char* data() const noexcept override { return real_->data(); }
    std::size_t bytes() const noexcept override { return real_->bytes(); }
    bool advise(Advice, std::size_t, std::size_t) const noexcept override { return false; }

    // Makes the next use of each page count again.
    static void protect_all() {
        for (const auto& [address, mapping] : all_) mapping->protect();
    }

    // Call before passing bytes that may be mapped to a system call, which would fail instead of raising the signal.
    static void touch(kvilt::Bytes bytes) {
        for (std::size_t at = 0; !bytes.empty() && at < bytes.size() + page_bytes_; at += page_bytes_) {
            [[maybe_unused]] const volatile char byte = bytes[std::min(at, bytes.size() - 1)];
        }
    }

private:
    void protect() {
        faults_.assign(bytes() / page_bytes_ + 1, 0);
        ::mprotect(data(), bytes(), PROT_NONE);
    }

    // The first fault makes a page readable, so a second one is a write. Returns false for a genuine fault.
    bool admit(const char* address) {
        if (address >= data() + bytes()) return false;
        const std::size_t page = static_cast<std::size_t>(address - data()) / page_bytes_;
        const bool writes = faults_[page]++ != 0;
        counts_[read_bytes] += static_cast<double>(page_bytes_) * (writes ? -1 : 1);
        counts_[written_bytes] += static_cast<double>(writes ? page_bytes_ : 0);
        return ::mprotect(data() + page * page_bytes_, page_bytes_, PROT_READ | (writes ? PROT_WRITE : 0)) == 0;
    }

    static inline const auto page_bytes_ = static_cast<std::size_t>(::getpagesize());
    static inline std::map<char*, MeteredMapping*, std::greater<>> all_;

    Counts& counts_;
    std::shared_ptr<Inode> inode_;
    std::unique_ptr<Mapping> real_;
    std::vector<std::uint8_t> faults_;
};

} // namespace soak
