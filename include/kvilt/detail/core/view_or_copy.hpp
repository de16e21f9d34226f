// Holds bytes by reference or by value, as decided at run time.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail {

class ViewOrCopy {
public:
    void assign(Bytes bytes, bool copies) {
        is_copy_ = copies;
        if (copies)
            copy_ = bytes;
        else
            view_ = bytes;
    }
    explicit operator Bytes() const noexcept { return is_copy_ ? Bytes(copy_) : view_; }

private:
    bool is_copy_ = false;
    Bytes view_{};
    std::string copy_{};
};

} // namespace kvilt::inline KVILT_ABI::detail
