// Writes the text format of Prometheus, version 0.0.4.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

class PrometheusText {
public:
    struct Label {
        std::string_view name;
        std::string_view content;
    };
    using Labels = std::initializer_list<Label>;

    explicit PrometheusText(std::string_view prefix) : prefix_(prefix) {}

    // Starts a metric family. Its samples follow.
    void begin(std::string_view name, std::string_view type, std::string_view help = {}) {
        name_.assign(prefix_).append(name);
        if (!help.empty()) text_.append("# HELP ").append(name_).append(" ").append(help).append("\n");
        text_.append("# TYPE ").append(name_).append(" ").append(type).append("\n");
    }
    void sample(Labels labels, std::string_view number, std::string_view suffix = {}) {
        text_.append(name_).append(suffix);
        char before = '{';
        for (const Label& label : labels) {
            if (label.content.empty()) continue; // Prometheus treats an empty label as absent
            text_.append(1, before).append(label.name).append("=\"").append(label.content).append("\"");
            before = ',';
        }
        text_.append(before == ',' ? "} " : " ").append(number).append("\n");
    }
    void count(Labels labels, std::uint64_t value, std::string_view suffix = {}) {
        sample(labels, std::to_string(value), suffix);
    }

    std::string take() noexcept { return std::move(text_); }

private:
    std::string_view prefix_;
    std::string name_{};
    std::string text_{};
};

} // namespace kvilt::inline KVILT_ABI::detail
