// Opens and repairs a mirrored Database, as a file of a program that links kvilt::compiled.
#define KVILT_SEPARATE_COMPILATION
#include <kvilt/ring/mirrored.hpp>

int main() {
    const kvilt::NodeList disks{{.directory = "disk1"}, {.directory = "disk2"}, {.directory = "disk3"}};
    kvilt::Database db = kvilt::open_mirrored("bank", {.partition = {.nodes = disks}}).value();
    auto admin = kvilt::cluster_of(db).value();
    for (const kvilt::HealthProblem& problem : admin.health())
        if (problem.kind == kvilt::HealthProblem::Kind::node_lost) admin.rebuild(problem.node).value();
    db.put("key", "value").value();
}
