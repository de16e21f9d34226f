// expect: kvilt: this struct has several fields and also converts to std::string_view
#include <kvilt/codec/key_codec.hpp>

using namespace kvilt;

struct Text {
    std::string body;
    int language = 0;
    operator std::string_view() const { return body; }
};

std::size_t refused(const Text& text) { return key<Text>(text).size(); }
