// Fills a table, migrates and indexes it, renames it and drops it, over and over. A kill makes it repeat the stage.
#pragma once

#include "actor.hpp"

namespace stress {

struct OldItem {
    unsigned owner = 0;
    unsigned slot = 0;
    Stamp stamp = absent;
};
using OldItems = kvilt::Table<OldItem, kvilt::PrimaryKey<&OldItem::owner, &OldItem::slot>>;

class SchemaChanges final : public Actor {
public:
    SchemaChanges(Life& life, Dataset& data) : Actor(life, data, 100ms) {
        add("fill, migrate, rename or drop", 1, [this] { shared_.schema_stage = advance(shared_.schema_stage); });
    }

private:
    static constexpr unsigned rows = 150; // more than one commit of a remote migration

    SchemaStage advance(SchemaStage stage) {
        switch (stage) {
        case SchemaStage::fill:
            fill();
            return SchemaStage::migrate;
        case SchemaStage::migrate:
            check_migrated("evolving");
            return SchemaStage::rename;
        case SchemaStage::rename:
            if (exists("evolving")) kvilt::rename_table(db_, "evolving", "renamed").value();
            check_migrated("renamed");
            return SchemaStage::drop;
        case SchemaStage::drop:
            kvilt::drop_table(db_, "renamed").value();
            require(!exists("evolving") && !exists("renamed"), "a dropped table still exists");
        }
        return SchemaStage::fill;
    }

    bool exists(const char* name) { return std::ranges::count(kvilt::table_names(db_).value(), name) != 0; }

    void fill() {
        OldItems old = OldItems::open(db_, "evolving").value();
        require(old.count().value() % rows == 0, "a new table is partly filled");
        kvilt::Batch batch;
        for (unsigned slot = 0; slot < rows; ++slot) batch.in(old).put({0, slot, slot}).value();
        db_.apply(batch).value();
    }

    void check_migrated(const char* name) {
        const auto increment = [](const OldItem& old) { return item_of(old.owner, old.slot, old.stamp + 1); };
        const Items items = Items::open_existing(db_, name, kvilt::migration<1>(increment)).value();
        require(items.verify().value() == rows, "a migration has lost rows");
        for (const Item& item : items.query(0U))
            require(stamp_in(item) == item.slot + 1, "a row was not migrated exactly once");
    }
};

} // namespace stress
