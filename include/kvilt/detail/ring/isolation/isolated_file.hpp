// A file whose calls go through a NodeDisk.
#pragma once

#include <kvilt/detail/env/os/virtual_memory.hpp>
#include <kvilt/detail/ring/isolation/node_disk.hpp>

#include <cstring>
#include <new>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Copies all data that it hands to an I/O thread, because the caller may stop waiting and reuse its buffer. Only
// read_cached_at() and keep_open(), which transfer nothing from the device, run on the calling thread.
class IsolatedFile final : public File {
public:
    IsolatedFile(std::shared_ptr<NodeDisk> disk, std::shared_ptr<File> file)
        : disk_(std::move(disk)), file_(std::move(file)) {}
    ~IsolatedFile() override { disk_->dispose(std::move(file_)); }

    Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override {
        if (disk_->is_quarantined()) return disk_->quarantine_error();
        std::size_t done = file_->read_cached_at(offset, to, count);
        if (done < count && detail::NoWait::is_active()) return detail::would_wait();
        while (done < count) {
            const std::size_t wanted = std::min(count - done, chunk_bytes);
            const Buffer buffer = allocate(wanted);
            KVILT_TRY_ASSIGN(got, disk_->run(Kind::other, [file = file_, buffer, wanted, at = offset + done] {
                return file->read_at(at, buffer.get(), wanted);
            }));
            std::memcpy(to + done, buffer.get(), got);
            done += got;
            if (got < wanted) break;
        }
        return done;
    }
    std::size_t read_cached_at(std::uint64_t offset, char* to, std::size_t count) const noexcept override {
        return disk_->is_quarantined() ? 0 : file_->read_cached_at(offset, to, count);
    }

    Result<void> write_at(std::uint64_t offset, Bytes bytes) override {
        if (detail::NoWait::is_active())
            if (auto written = disk_->write_for_client(file_, offset, bytes)) return std::move(*written);
        return write_in_chunks(Kind::buffered, &File::write_at, offset, bytes);
    }
    Result<void> write_direct(std::uint64_t offset, Bytes bytes) override {
        return write_in_chunks(Kind::other, &File::write_direct, offset, bytes);
    }
    Result<void> sync() override {
        return disk_->run(Kind::sync, [file = file_] { return file->sync(); });
    }
    void start_writeback(std::uint64_t offset, std::uint64_t count) const noexcept override {
        hint([=](const File& file) { file.start_writeback(offset, count); });
    }
    void drop_cache(std::uint64_t offset) const noexcept override {
        hint([=](const File& file) { file.drop_cache(offset); });
    }
    std::uint64_t seek_data(std::uint64_t offset) const noexcept override {
        return disk_->query(offset, [file = file_, offset] { return file->seek_data(offset); });
    }
    bool has_other_links() const noexcept override {
        return disk_->query(true, [file = file_] { return file->has_other_links(); });
    }
    bool overwrites_in_place() const noexcept override {
        return disk_->query(false, [file = file_] { return file->overwrites_in_place(); });
    }
    bool keep_open() noexcept override { return file_->keep_open(); }
    Result<std::uint64_t> size() const override {
        return disk_->run(Kind::buffered, [file = file_] { return file->size(); });
    }
    Result<void> resize(std::uint64_t bytes) override {
        return disk_->run(Kind::other, [file = file_, bytes] { return file->resize(bytes); });
    }
    Result<void> reserve(std::uint64_t bytes) override {
        return disk_->run(Kind::other, [file = file_, bytes] { return file->reserve(bytes); });
    }
    Result<std::unique_ptr<Mapping>> map(MapMode mode) override {
        auto mapping = disk_->run(Kind::buffered, [file = file_, mode] { return file->map(mode); });
        if (os::sync_covers_mappings || mode != MapMode::write || !mapping) return mapping;
        return std::make_unique<IsolatedMapping>(disk_, std::move(*mapping));
    }
    Result<void> close() override {
        return disk_->run(Kind::buffered, [file = file_] { return file->close(); });
    }

private:
    using Kind = NodeDisk::CallKind;
    using Buffer = std::shared_ptr<char>;

    class IsolatedMapping final : public Mapping {
    public:
        IsolatedMapping(std::shared_ptr<NodeDisk> disk, std::unique_ptr<Mapping> mapping)
            : disk_(std::move(disk)), mapping_(std::move(mapping)) {}

        char* data() const noexcept override { return mapping_->data(); }
        std::size_t bytes() const noexcept override { return mapping_->bytes(); }
        bool advise(Advice advice, std::size_t offset, std::size_t count) const noexcept override {
            return mapping_->advise(advice, offset, count);
        }
        Result<void> flush(std::size_t offset, std::size_t count) const override {
            return disk_->run(Kind::other,
                              [mapping = mapping_, offset, count] { return mapping->flush(offset, count); });
        }

    private:
        std::shared_ptr<NodeDisk> disk_;
        std::shared_ptr<Mapping> mapping_;
    };

    // Bounds the extra memory, and lets a large transfer show progress.
    static constexpr std::size_t chunk_bytes = 4_MiB;

    // Direct I/O needs a page-aligned buffer.
    static Buffer allocate(std::size_t bytes) {
        const std::align_val_t alignment{bytes < 4096 ? alignof(std::max_align_t) : 4096};
        return {static_cast<char*>(::operator new(bytes, alignment)),
                [alignment](char* memory) { ::operator delete(memory, alignment); }};
    }

    Result<void> write_in_chunks(Kind kind, Result<void> (File::*write)(std::uint64_t, Bytes), std::uint64_t offset,
                                 Bytes bytes) {
        do {
            const std::size_t count = std::min(bytes.size(), chunk_bytes);
            const Buffer buffer = allocate(count);
            bytes.copy(buffer.get(), count);
            KVILT_TRY(disk_->run(kind, [file = file_, write, offset, buffer, count] {
                return (*file.*write)(offset, Bytes(buffer.get(), count));
            }));
            offset += count;
            bytes.remove_prefix(count);
        } while (!bytes.empty());
        return {};
    }

    // A hint can wait for the device too, so a client's thread skips it.
    template <class Give>
    void hint(Give give) const noexcept {
        if (detail::NoWait::is_active()) return;
        KVILT_TRY_BLOCK {
            (void)disk_->run(Kind::buffered, [file = file_, give] { return give(*file), Result<void>(); });
        }
        KVILT_CATCH(...) {}
    }

    std::shared_ptr<NodeDisk> disk_;
    std::shared_ptr<File> file_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
