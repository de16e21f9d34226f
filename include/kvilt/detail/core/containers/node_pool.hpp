// A slab allocator for index nodes of a few fixed sizes. Retired nodes are reused once no reader can see them.
#pragma once

#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/detail/core/exceptions.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <mutex>
#include <new>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Only the index's writer may allocate and retire nodes; any thread may call bytes(). A node whose size is a multiple
// of 128 is aligned to 128 bytes, and any other node to the largest power of two that divides its size. Memory is
// returned to the system by compact(), or once the pool and all its retired nodes are gone.
template <ThreadsTag Threads, std::size_t Classes>
class NodePool {
public:
    static constexpr std::size_t huge_page_bytes = 2_MiB;

    // `class_bytes` lists the node sizes, which must be multiples of 8. The pool grows by at most `chunk_bytes_max` at
    // a time, unless a node is larger.
    NodePool(Epochs<Threads>& epochs, const std::array<std::size_t, Classes>& class_bytes,
             std::size_t chunk_bytes_max = huge_page_bytes)
        : epochs_(epochs), birth_epoch_(epochs.now()), class_bytes_(class_bytes), chunk_bytes_max_(chunk_bytes_max) {}
    NodePool(const NodePool&) = delete;
    NodePool& operator=(const NodePool&) = delete;

    // Returns uninitialized memory for a node. Throws std::bad_alloc.
    void* allocate(std::size_t size_class) {
        Free*& first = state_.free[size_class];
        if (first == nullptr) reclaim_returned();
        if (first == nullptr) carve(size_class);
        Free* const node = first;
        first = node->next;
        state_.bytes_in_use += class_bytes_[size_class];
        return node;
    }

    // Frees a node that no reader can have seen.
    void deallocate(void* node, std::size_t size_class) noexcept {
        state_.bytes_in_use -= class_bytes_[size_class];
        set_free(node, size_class);
    }

    // Retires a node that new readers can no longer reach. Nodes are passed to epoch reclamation in batches, because
    // each call takes a lock. If allocation fails, the node is not reused until the pool is destroyed.
    void retire(void* node, std::size_t size_class) noexcept {
        if constexpr (!Threads::many) {
            if (epochs_.idle()) {
                epochs_.advance_epoch();
                return deallocate(node, size_class);
            }
        }
        state_.bytes_in_use -= class_bytes_[size_class];
        KVILT_TRY_BLOCK {
            Memory& memory = *state_.memory;
            if (memory.batch == nullptr) memory.batch = std::make_unique<Batch>();
            Batch& batch = *memory.batch;
            batch.items[batch.count++] = {node, size_class};
            batch.bytes += class_bytes_[size_class];
            if (batch.count == batch.items.size() || batch.bytes >= batch_bytes_max) retire_batch();
        }
        KVILT_CATCH(const std::bad_alloc&) {}
    }

    // The total memory obtained from the system, whether in use or free.
    std::size_t bytes() const noexcept { return bytes_.load(std::memory_order_relaxed); }

    // An upper bound on the growth of bytes() when two nodes of `node_bytes` and `other_bytes` of further nodes are
    // allocated, not counting the unusable ends of further chunks. Writer only.
    std::size_t growth_bytes_max(std::size_t node_bytes, std::size_t other_bytes) const noexcept {
        if (static_cast<std::size_t>(state_.end - state_.at) >= 3 * node_bytes + other_bytes) return 0;
        const std::size_t next = std::min((bytes() + other_bytes) / 2, chunk_bytes_max_);
        return other_bytes +
               round_up(next >= 2 * node_bytes ? next : 4 * node_bytes + chunk_bytes_min, chunk_bytes_min);
    }

    // Whether the pool is large and less than half full, so that the index should call compact(). Writer only.
    bool mostly_free() const noexcept { return bytes() >= sparse_bytes_min && state_.bytes_in_use < bytes() / 2; }

    // Moves the index to new memory. `move` must allocate copies of all nodes and publish them as its last step. The
    // pool then retires all the old memory at once. If `move` throws std::bad_alloc, nothing changes.
    template <class Move>
    void compact(Move move) noexcept {
        KVILT_TRY_BLOCK {
            State previous;
            auto holder = std::make_unique<Batch>();
            const std::size_t previous_bytes = bytes_.exchange(0);
            std::swap(state_, previous);
            KVILT_TRY_BLOCK { move(); }
            KVILT_CATCH(const std::bad_alloc&) {
                std::swap(state_, previous);
                bytes_.store(previous_bytes);
                return;
            }
            if constexpr (!Threads::many) {
                if (epochs_.idle()) return epochs_.advance_epoch();
            }
            holder->memory = std::move(previous.memory);
            epochs_.retire(birth_epoch_, nullptr, holder.release(), return_batch);
        }
        KVILT_CATCH(const std::bad_alloc&) {}
    }

private:
    static constexpr std::size_t chunk_bytes_min = 4_KiB;
    static constexpr std::size_t carve_bytes = 128; // processors fetch cache lines in pairs
    static constexpr std::size_t batch_bytes_max = 64_KiB;
    static constexpr std::size_t sparse_bytes_min = 64_KiB;

    struct Free {
        Free* next;
    };
    struct Item {
        void* node;
        std::size_t size_class;
    };
    struct Memory;
    struct Batch {
        std::shared_ptr<Memory> memory{}; // keeps the memory alive, because a retired batch may outlive the pool
        std::unique_ptr<Batch> next{};
        std::size_t count = 0;
        std::size_t bytes = 0;
        std::array<Item, 64> items;
    };
    struct Chunk {
        ZeroedPages pages;
        Chunk* next;
    };
    struct Memory {
        Chunk* chunks = nullptr;
        std::unique_ptr<Batch> batch; // retired nodes not yet passed to epoch reclamation
        typename Threads::Mutex mutex;
        std::unique_ptr<Batch> returned; // guarded by the mutex
        typename Threads::template Atomic<bool> any_returned{false};

        Memory() = default;
        Memory(const Memory&) = delete;
        Memory& operator=(const Memory&) = delete;
        ~Memory() { // iterative, because recursion could overflow the stack
            while (returned != nullptr) returned = std::move(returned->next);
            while (chunks != nullptr) delete std::exchange(chunks, chunks->next);
        }
    };
    struct State {
        std::shared_ptr<Memory> memory = std::make_shared<Memory>();
        std::array<Free*, Classes> free{};
        char* at = nullptr;
        char* end = nullptr;
        std::size_t bytes_in_use = 0;
    };

    void retire_batch() {
        std::unique_ptr<Batch> batch = std::move(state_.memory->batch);
        batch->memory = state_.memory;
        epochs_.retire(birth_epoch_, nullptr, batch.get(), return_batch);
        static_cast<void>(batch.release());
    }

    static void return_batch(void*, void* object) {
        std::unique_ptr<Batch> batch(static_cast<Batch*>(object));
        const std::shared_ptr<Memory> memory = std::move(batch->memory);
        const std::lock_guard lock(memory->mutex);
        batch->next = std::move(memory->returned);
        memory->returned = std::move(batch);
        memory->any_returned.store(true, std::memory_order_release);
    }

    void set_free(void* node, std::size_t size_class) noexcept {
        state_.free[size_class] = ::new (node) Free{state_.free[size_class]};
    }

    // Moves reclaimed nodes to the free lists.
    void reclaim_returned() {
        Memory& memory = *state_.memory;
        if (!memory.any_returned.load(std::memory_order_acquire)) return;
        std::unique_ptr<Batch> batch;
        {
            const std::lock_guard lock(memory.mutex);
            batch = std::move(memory.returned);
            memory.any_returned.store(false, std::memory_order_release);
        }
        while (batch != nullptr) {
            for (std::size_t i = 0; i < batch->count; ++i) set_free(batch->items[i].node, batch->items[i].size_class);
            batch = std::move(batch->next);
        }
    }

    // Adds new nodes of this size to the free list: one node, or several if they are small.
    void carve(std::size_t size_class) {
        const std::size_t node_bytes = class_bytes_[size_class];
        const std::size_t wanted = round_up(node_bytes, carve_bytes);
        if (static_cast<std::size_t>(state_.end - state_.at) < wanted) add_chunk(wanted);
        for (std::size_t left = wanted / node_bytes; left-- > 0;) set_free(state_.at + left * node_bytes, size_class);
        state_.at += wanted;
    }

    // Chunks grow with the pool, so a small index takes little memory and a large one gets huge pages.
    void add_chunk(std::size_t wanted) {
        const std::size_t half = round_up(bytes() / 2, chunk_bytes_min);
        Chunk*& last = state_.memory->chunks;
        last = new Chunk{ZeroedPages(std::max(std::clamp(half, chunk_bytes_min, chunk_bytes_max_), wanted)), last};
        state_.at = last->pages.data();
        state_.end = state_.at + last->pages.bytes();
        bytes_.store(bytes() + last->pages.bytes(), std::memory_order_relaxed);
    }

    Epochs<Threads>& epochs_;
    const ReclaimEpoch birth_epoch_; // a scan that started before this epoch cannot see the pool's nodes
    std::array<std::size_t, Classes> class_bytes_;
    const std::size_t chunk_bytes_max_;
    State state_;
    typename Threads::template Atomic<std::size_t> bytes_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail
