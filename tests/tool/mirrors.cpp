// For mirrors.py: writes a mirror on three disks, and backs it up as created, after a replace(), and after a join().
// Given a restored directory, opens it.
#include <kvilt/backup.hpp>
#include <kvilt/ring/mirrored.hpp>

int main(int count, char** words) {
    if (count == 2) return kvilt::open_mirrored(words[1], {.create = false}).value().close().ok() ? 0 : 1;
    const kvilt::presets::Mirrored::Options three_disks{
        .partition = {.nodes = {{.directory = "a"}, {.directory = "b"}, {.directory = "c"}}}};
    kvilt::Database db = kvilt::open_mirrored("mirror", three_disks).value();
    const auto back_up = [&](const std::string& stage) {
        db.put("stage", stage).value();
        kvilt::Backups(stage).add(db).value();
    };
    back_up("created");
    auto cluster = kvilt::cluster_of(db).value();
    cluster.stop(kvilt::NodeId{1}).value();
    cluster.replace(kvilt::NodeId{1}, {.directory = "d"}).value();
    back_up("replaced");
    cluster.join({.directory = "e"}).value();
    cluster.leave(kvilt::NodeId{0}).value();
    back_up("joined");
    db.put("stage", "live").value();
    db.close().value();
}
