// A view of a file on Windows.
#pragma once

#include <kvilt/detail/env/windows/handle.hpp>
#include <kvilt/env/file_system.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// An open file, which its views share with the File. Windows deletes a removed file when its last handle is closed, and
// does not document what becomes of the views then.
struct OpenWindowsFile {
    WindowsHandle handle;
    std::string path; // for error messages
};

// Thread-safe. An empty file has a mapping of zero bytes with a null address.
class WindowsMapping final : public Mapping {
public:
    KVILT_DECL static Result<std::unique_ptr<Mapping>> create(std::shared_ptr<const OpenWindowsFile> file,
                                                              std::size_t bytes, MapMode mode);
    KVILT_DECL ~WindowsMapping() override;

    char* data() const noexcept override { return data_; }
    std::size_t bytes() const noexcept override { return bytes_; }

    // Windows has only an equivalent of Advice::will_need.
    KVILT_DECL bool advise(Advice advice, std::size_t offset, std::size_t count) const noexcept override;

    KVILT_DECL Result<void> flush(std::size_t offset, std::size_t count) const override;

private:
    WindowsMapping(std::shared_ptr<const OpenWindowsFile> file, MapMode mode) noexcept
        : file_(std::move(file)), mode_(mode) {}

    std::shared_ptr<const OpenWindowsFile> file_;
    MapMode mode_;
    char* data_ = nullptr;
    std::size_t bytes_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/windows/mapping.ipp>
#endif
