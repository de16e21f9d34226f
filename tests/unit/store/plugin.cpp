// A plugin with hidden visibility, and therefore with its own copy of each of kvilt's variables.
#include "plugin.hpp"

using namespace kvilt;
using namespace kvilt::ext;

extern "C" [[gnu::visibility("default")]] const Plugin plugin;
const Plugin plugin{.own_process_state = []() -> const void* { return &detail::ThisModule::process; },
                    .while_pinned =
                        [](Epochs<threads::Many>& epochs, const std::function<void()>& act) {
                            const Epochs<threads::Many>::Pin pin(epochs);
                            act();
                        },
                    .open_numbers = [](Database& db) { return Plugin::Numbers::open(db, "numbers").value(); },
                    .put = [](Plugin::Numbers& numbers) { return numbers.put(1, 1); },
                    .close = [](Database& db) { return db.close(); },
                    .error_code = [](Errc code) { return make_error_code(code); }};
