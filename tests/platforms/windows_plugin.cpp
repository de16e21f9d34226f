// A DLL, which has its own copy of each of kvilt's variables.
#include "../unit/store/plugin.hpp"

using namespace kvilt;

extern "C" __declspec(dllexport) const Plugin* get_plugin() {
    static const Plugin plugin{
        .own_process_state = []() -> const void* { return &detail::ThisModule::process; },
        .while_pinned = nullptr,
        .open_numbers = [](Database& db) { return Plugin::Numbers::open(db, "numbers").value(); },
        .put = [](Plugin::Numbers& numbers) { return numbers.put(1, 1); },
        .close = [](Database& db) { return db.close(); },
        .error_code = [](Errc code) { return make_error_code(code); }};
    return &plugin;
}

extern "C" __declspec(dllexport) void open_until_exit(const char* directory) {
    static Database db = Database::open(directory, {.sync_interval = std::chrono::milliseconds(1)}).value();
    db.put("key", "value").value();
}
