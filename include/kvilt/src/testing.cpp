// Part of kvilt::compiled: the simulated file system, the checkers and the nemesis of the test kit.
#include <kvilt/testing/detail/checkers/commit_history.ipp>
#include <kvilt/testing/detail/checkers/operations.ipp>
#include <kvilt/testing/detail/checkers/regular_register.ipp>
#include <kvilt/testing/detail/checkers/resurrection.ipp>
#include <kvilt/testing/detail/checkers/serializability.ipp>
#include <kvilt/testing/detail/checkers/sibling_operations.ipp>
#include <kvilt/testing/detail/checkers/write_history.ipp>
#include <kvilt/testing/detail/memory_world/memory_content.ipp>
#include <kvilt/testing/detail/memory_world/memory_file.ipp>
#include <kvilt/testing/detail/memory_world/memory_file_system.ipp>
#include <kvilt/testing/detail/memory_world/memory_tree.ipp>
#include <kvilt/testing/memory_world.ipp>
#include <kvilt/testing/memory_world/manual_executor.ipp>
#include <kvilt/testing/sim/nemesis.ipp>
