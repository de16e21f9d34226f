// Part of kvilt::compiled: the simulated file system, the checkers and the nemesis of the test kit.
#include <kvilt/testing/checkers/commit_history.ipp>
#include <kvilt/testing/checkers/operations.ipp>
#include <kvilt/testing/checkers/regular_register.ipp>
#include <kvilt/testing/checkers/resurrection.ipp>
#include <kvilt/testing/checkers/serializability.ipp>
#include <kvilt/testing/checkers/sibling_operations.ipp>
#include <kvilt/testing/checkers/write_history.ipp>
#include <kvilt/testing/memory_world.ipp>
#include <kvilt/testing/memory_world/memory_content.ipp>
#include <kvilt/testing/memory_world/memory_file.ipp>
#include <kvilt/testing/memory_world/memory_file_system.ipp>
#include <kvilt/testing/memory_world/memory_tree.ipp>
#include <kvilt/testing/sim/nemesis.ipp>
