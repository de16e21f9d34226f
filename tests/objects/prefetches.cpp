// Compiled to an object file that prefetches.cmake disassembles, to check that the compiler has kept the prefetches.
#include <kvilt/detail/table/reads/mapped_blocks.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/filter_locator.hpp>

using namespace kvilt;

extern "C" {
void fetch_record(const ext::LogRecord* record) { ext::LogRecord::prefetch(record); }
void fetch_of_locator(const filter::Locator::View& filter, std::uint64_t hash) { filter.prefetch(hash); }
void fetch_of_bloom(const filter::Bloom<10>::View& filter, std::uint64_t hash) { filter.prefetch(hash); }
void fetch_entry(const detail::sstable::MappedBlocks& blocks, const detail::sstable::FileParts& parts,
                 std::uint64_t address) {
    blocks.prefetch(parts, address);
}
void fetch_heads(const detail::sstable::MappedBlocks& blocks, const detail::sstable::FileParts& parts,
                 std::size_t block) {
    blocks.prefetch_heads(parts, block);
}
void fetch_entries(const detail::sstable::BlockView& block, std::size_t ordinal) { block.prefetch(ordinal); }
void fetch_art_node(const memtable::detail::ArtNode<threads::Many>* node) {
    memtable::detail::ArtNode<threads::Many>::prefetch(node);
}
}
