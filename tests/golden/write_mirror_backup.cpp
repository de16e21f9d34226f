// Wrote v29/mirror_backups/ into the working directory, when compiled with the headers of kvilt 0.29.0. It is not part
// of the build. tests/unit/ring/golden_rings_test.cpp restores the backup.
#include <kvilt/backup.hpp>
#include <kvilt/map.hpp>
#include <kvilt/ring/mirrored.hpp>

int main() {
    kvilt::Database db = kvilt::open_mirrored("mirror", {.log = {.segment_bytes_min = 4096}}).value();
    for (int n = 0; n < 20; ++n) db.put("key-" + std::to_string(n), "value-" + std::to_string(n)).value();
    db.put("erased", "value").value();
    db.put("twice", "first").value();
    db.flush().value();
    db.erase("erased").value();
    db.put("twice", "second").value();
    auto names = kvilt::Map<int, std::string>::open(db, "names").value();
    names.put(1, "ann").value();
    names.put(2, "bob").value();
    kvilt::Backups("mirror_backups").add(db).value();
}
