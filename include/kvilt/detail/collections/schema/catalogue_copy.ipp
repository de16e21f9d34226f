// Implements CatalogueCopy.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/collections/schema/catalogue_copy.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/env/call_gate.hpp>
#include <kvilt/env/file_system.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

KVILT_DECL std::optional<std::vector<std::string>> CatalogueCopy::attach(const detail::CataloguePlace& place) {
    const std::lock_guard lock(mutex_);
    if (place.gate != nullptr) gate_ = place.gate;
    if (files_ != nullptr || place.files == nullptr) return std::nullopt;
    path_ = detail::join_path(place.directory, detail::CataloguePlace::file_name);
    files_ = place.files;
    static_cast<void>(load()); // the caller records whatever is missing
    std::vector<std::string> keys;
    for (const auto& [key, known] : known_) keys.push_back(key);
    return keys;
}

KVILT_DECL bool CatalogueCopy::record(Bytes key, Bytes value, std::uint64_t generation) {
    const std::lock_guard lock(mutex_);
    if (files_ == nullptr) return false;
    Known& known = known_[std::string(key)];
    if (known.generation > generation) return false;
    const bool is_new = !known.generation || known.value != value;
    set(key, known, value);
    known.generation = generation == current ? 0 : generation;
    return is_new;
}

KVILT_DECL std::uint64_t CatalogueCopy::reserve(Bytes key, Bytes id) {
    const std::lock_guard lock(mutex_);
    if (files_ == nullptr) return ~std::uint64_t{0};
    // Reserve 1,024 ids at a time, or fewer if the type has few to spare.
    std::string bound(id);
    std::uint32_t spare = id.size() > 2 ? 0x3ff : id.size() == 2 ? 0xf : 0;
    for (auto byte = bound.rbegin(); spare != 0; ++byte, spare >>= 8)
        *byte = static_cast<char>(static_cast<unsigned char>(*byte) | spare);
    Known& known = known_[std::string(key)];
    if (known.value.size() != bound.size() || known.value < bound) set(key, known, bound);
    KVILT_ASSERT(Bytes(known.value) >= id);
    return id_number(known.value);
}

KVILT_DECL void CatalogueCopy::save() {
    const std::lock_guard lock(mutex_);
    const detail::CallGate::Pass pass(gate_);
    if (pass && !pending_.empty() && (append().value_or(false) || rewrite())) pending_.clear();
}

KVILT_DECL detail::LeanVector<std::pair<Bytes, Bytes>> CatalogueCopy::decode(Bytes file) {
    detail::LeanVector<std::pair<Bytes, Bytes>> records;
    if (!file.starts_with(header)) return records;
    for (file.remove_prefix(header.size()); file.size() >= record_overhead;) {
        const std::size_t key_bytes = coding::load<std::uint32_t>(file.data());
        const std::size_t value_bytes = coding::load<std::uint32_t>(file.data() + 4);
        const std::size_t end = 8 + key_bytes + value_bytes;
        if (end + 8 > file.size() ||
            coding::load<std::uint64_t>(file.data() + end) != checksum64(file.substr(0, end), 0))
            break;
        records.emplace_back(file.substr(8, key_bytes), file.substr(8 + key_bytes, value_bytes));
        file.remove_prefix(end + 8);
    }
    return records;
}

KVILT_DECL void CatalogueCopy::encode(std::string& to, Bytes key, Bytes value) {
    std::string encoded;
    coding::append(encoded, static_cast<std::uint32_t>(key.size()));
    coding::append(encoded, static_cast<std::uint32_t>(value.size()));
    encoded.append(key).append(value);
    coding::append(encoded, checksum64(encoded, 0));
    to += encoded;
}

KVILT_DECL void CatalogueCopy::set(Bytes key, Known& known, Bytes value) {
    if (known.value == value) return;
    const auto bytes_of = [&](Bytes one) { return one.empty() ? 0 : record_overhead + key.size() + one.size(); };
    const std::size_t replaced_bytes = bytes_of(known.value);
    KVILT_ASSERT(live_bytes_ >= replaced_bytes);
    encode(pending_, key, value);
    known.value = value;
    live_bytes_ = live_bytes_ - replaced_bytes + bytes_of(value);
}

KVILT_DECL Result<void> CatalogueCopy::load() {
    KVILT_TRY_ASSIGN(file, files_->open(path_, OpenMode::read));
    KVILT_TRY_ASSIGN(size, file->size());
    std::string bytes(size, '\0');
    KVILT_TRY(file->read_at(0, bytes.data(), bytes.size()));
    for (const auto& [key, value] : decode(bytes)) {
        set(key, known_[std::string(key)], value);
        file_bytes_ += record_overhead + key.size() + value.size();
    }
    if (file_bytes_ != 0) file_bytes_ += header.size();
    pending_.clear();
    return {};
}

// Returns false if the file must be rewritten: it is mostly obsolete, has a damaged tail, or is shared with a
// hard-linked copy of the store.
KVILT_DECL Result<bool> CatalogueCopy::append() {
    constexpr std::uint64_t slack_bytes = 64 << 10;
    if (file_bytes_ == 0 || file_bytes_ > 2 * live_bytes_ + slack_bytes) return false;
    KVILT_TRY_ASSIGN(file, files_->open(path_, OpenMode::write));
    if (file->has_other_links() || !detail::yields(file->size(), file_bytes_)) return false;
    KVILT_TRY(file->write_at(file_bytes_, pending_));
    file_bytes_ += pending_.size();
    return true;
}

KVILT_DECL Result<void> CatalogueCopy::rewrite() {
    std::string bytes(header);
    for (const auto& [key, known] : known_)
        if (!known.value.empty()) encode(bytes, key, known.value);
    KVILT_ASSERT(bytes.size() == header.size() + live_bytes_);
    const std::string temporary = path_ + ".new";
    remove_if_possible(*files_, temporary);
    KVILT_TRY_ASSIGN(file, files_->open(temporary, OpenMode::create));
    Result<void> done = file->write_at(0, bytes);
    if (done && file_bytes_ != 0) done = file->sync(); // a power loss must not replace a good copy with an empty one
    if (done) done = files_->rename(temporary, path_);
    if (done)
        file_bytes_ = bytes.size();
    else
        remove_if_possible(*files_, temporary);
    return done;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
