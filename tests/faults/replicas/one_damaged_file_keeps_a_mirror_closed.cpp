// A mirror promises to work while any one disk is damaged. Each file of one disk in turn gets a flipped bit or is cut
// in half; the two other disks are intact.
#include "case.hpp"
#include "openers.hpp"
#include <fstream>
#include <set>

int main(int argc, char** argv) {
    namespace fs = std::filesystem;
    const auto directory = scratch(argc, argv);
    const auto create = [&] {
        fs::remove_all(directory);
        auto db = open_mirrored(directory).value();
        db.put("key", "value").value();
        db.flush().value();
        db.close().value();
    };
    create();
    std::set<fs::path> files;
    for (const auto& file : fs::recursive_directory_iterator(directory / "disk1"))
        if (file.is_regular_file() && file.file_size() != 0) files.insert(file);
    std::string failures;
    for (const fs::path& file : files)
        for (const bool cuts : {false, true}) {
            create();
            if (!fs::exists(file)) continue;
            const auto middle = static_cast<std::streamoff>(fs::file_size(file) / 2);
            if (cuts) {
                fs::resize_file(file, middle);
            } else {
                std::fstream bytes(file, std::ios::in | std::ios::out | std::ios::binary);
                const int byte = bytes.seekg(middle).get();
                bytes.seekp(middle).put(static_cast<char>(byte ^ 1));
            }
            auto db = open_mirrored(directory);
            if (!db || !db->put("other", "value").ok() || db->get("key").value() != "value")
                failures += file.filename().string() + (cuts ? " cut: " : " flipped: ") +
                            (db ? "no service" : db.error().message()) + "; ";
        }
    expect(failures.empty(), "the mirror to work on its two good disks", failures);
}
