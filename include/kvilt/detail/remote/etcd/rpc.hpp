// A thin wrapper for unary gRPC calls. It uses gRPC's core library, which compiles in a tenth of the time of the C++
// headers and treats messages as plain bytes.
// docs/decisions/0039-talk-to-etcd-without-generated-code.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/env/os/process_events.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <array>
#include <grpc/byte_buffer_reader.h>
#include <grpc/grpc.h>
#include <mutex>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

// Keeps gRPC initialized. gRPC functions may be called only while an RpcLibrary exists.
//
// gRPC's state is global. A child forked while gRPC is running has none of its threads but shares the parent's epoll
// instance, so any call in the child would consume events that the parent is waiting for. gRPC keeps running for up to
// a few seconds after the last RpcLibrary is destroyed, until its reconnect timers have fired.
class RpcLibrary {
public:
    // Fails with Errc::io and ENOTSUP if this process was forked while gRPC was running.
    static Result<RpcLibrary> start() {
        static const bool registered = register_fork_handlers();
        if (!registered) detail::throw_bad_alloc();
        if (!detail::Process::current().inherited_grpc) return RpcLibrary();
        return failure(Errc::io, "open store",
                       "this process was forked while gRPC was running in its parent, and gRPC does not survive "
                       "fork(): fork before the first store on etcd is opened, or call exec() in the child",
                       os::not_supported);
    }
    RpcLibrary(const RpcLibrary&) : RpcLibrary() {}
    RpcLibrary& operator=(const RpcLibrary&) = default;
    ~RpcLibrary() {
        const std::lock_guard lock(mutex_);
        grpc_shutdown();
    }

private:
    RpcLibrary() {
        const std::lock_guard lock(mutex_);
        grpc_init();
    }

    static bool register_fork_handlers() {
        // The first call to grpc_is_initialized() may register fork handlers, so it must not happen inside one.
        (void)grpc_is_initialized();
        const auto before = [] {
            mutex_.lock();
            running_at_fork_ = detail::Process::current().inherited_grpc || grpc_is_initialized() != 0;
        };
        const auto in_child = [] {
            detail::Process::current().inherited_grpc = running_at_fork_;
            mutex_.unlock();
        };
        return os::at_fork(before, [] { mutex_.unlock(); }, in_child);
    }

    static inline constinit std::mutex mutex_{}; // held across fork(), so that gRPC cannot start or stop
    static inline constinit bool running_at_fork_ = false;
};

// Owns one reference to a grpc_slice.
class Slice {
public:
    Slice() noexcept : slice_(grpc_empty_slice()) {}
    explicit Slice(grpc_slice owned) noexcept : slice_(owned) {}
    // Large strings are moved rather than copied. They live until the last reference is dropped, possibly after the
    // call.
    explicit Slice(std::string text) : slice_(grpc_empty_slice()) {
        if (text.size() < copied_bytes_max)
            slice_ = copy(text);
        else
            slice_ = keep(std::move(text));
    }
    Slice(Slice&& other) noexcept : slice_(std::exchange(other.slice_, grpc_empty_slice())) {}
    Slice& operator=(Slice&& other) noexcept {
        std::swap(slice_, other.slice_);
        return *this;
    }
    ~Slice() { grpc_slice_unref(slice_); }

    static grpc_slice copy(Bytes text) { return grpc_slice_from_copied_buffer(text.data(), text.size()); }

    // Invalidated by moving this object, because short slices are stored inline.
    Bytes bytes() const noexcept {
        return {reinterpret_cast<const char*>(GRPC_SLICE_START_PTR(slice_)), GRPC_SLICE_LENGTH(slice_)};
    }
    grpc_slice& get() noexcept { return slice_; }

private:
    static constexpr std::size_t copied_bytes_max = 4096;

    static grpc_slice keep(std::string text) {
        auto* const kept = new std::string(std::move(text));
        return grpc_slice_new_with_user_data(
            kept->data(), kept->size(), [](void* one) { delete static_cast<std::string*>(one); }, kept);
    }

    grpc_slice slice_;
};

// Extracts a message, without copying if it arrived in one piece.
inline Slice read_message(grpc_byte_buffer* buffer) {
    grpc_byte_buffer_reader reader;
    if (buffer == nullptr || grpc_byte_buffer_reader_init(&reader, buffer) == 0) return {};
    Slice message;
    if (grpc_byte_buffer_reader_next(&reader, &message.get()) != 0 &&
        message.bytes().size() != grpc_byte_buffer_length(buffer)) {
        grpc_byte_buffer_reader_destroy(&reader);
        (void)grpc_byte_buffer_reader_init(&reader, buffer);
        message = Slice(grpc_byte_buffer_reader_readall(&reader));
    }
    grpc_byte_buffer_reader_destroy(&reader);
    return message;
}

// A gRPC completion queue. Each waiting thread has its own.
class CallQueue {
public:
    CallQueue() : queue_(grpc_completion_queue_create_for_pluck(nullptr)) {}
    CallQueue(const CallQueue&) = delete;
    CallQueue& operator=(const CallQueue&) = delete;
    ~CallQueue() {
        grpc_completion_queue_shutdown(queue_);
        while (wait(nullptr, gpr_inf_future(GPR_CLOCK_REALTIME)).type != GRPC_QUEUE_SHUTDOWN) {
        }
        grpc_completion_queue_destroy(queue_);
    }

    grpc_completion_queue* get() const noexcept { return queue_; }
    grpc_event wait(void* tag, gpr_timespec until) const {
        return grpc_completion_queue_pluck(queue_, tag, until, nullptr);
    }
    // Lets gRPC process pending connection events, which it handles one at a time.
    void poll() const {
        for (int events = 0; events < 4; ++events) (void)wait(nullptr, gpr_time_0(GPR_CLOCK_MONOTONIC));
    }

private:
    grpc_completion_queue* queue_;
};

// The server's reply, or the reason for its absence.
struct Reply {
    grpc_status_code status = GRPC_STATUS_UNKNOWN;
    std::string details{}; // the error message
    Slice message{};

    bool ok() const noexcept { return status == GRPC_STATUS_OK; }
};

// One unary call. The destructor cancels an unfinished call and waits for it to complete.
class Call {
public:
    struct Options {
        gpr_timespec until{};
        bool wait_for_connection = false; // if false, fail immediately when not connected
    };

    // `method` must come from grpc_channel_register_call() on this channel.
    Call(grpc_channel* channel, const CallQueue& queue, void* method, const Options& options)
        : call_(grpc_channel_create_registered_call(channel, nullptr, GRPC_PROPAGATE_DEFAULTS, queue.get(), method,
                                                    options.until, nullptr)),
          queue_(queue), flags_(options.wait_for_connection ? GRPC_INITIAL_METADATA_WAIT_FOR_READY |
                                                                  GRPC_INITIAL_METADATA_WAIT_FOR_READY_EXPLICITLY_SET
                                                            : 0) {
        grpc_metadata_array_init(&leading_);
        grpc_metadata_array_init(&trailing_);
    }
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;
    ~Call() {
        if (started_ && !finished_) { // gRPC may still write to our members
            cancel();
            (void)finished(gpr_inf_future(GPR_CLOCK_REALTIME));
        }
        for (grpc_byte_buffer* const buffer : {request_, reply_})
            if (buffer != nullptr) grpc_byte_buffer_destroy(buffer);
        grpc_metadata_array_destroy(&leading_);
        grpc_metadata_array_destroy(&trailing_);
        grpc_call_unref(call_);
    }

    // Adds request metadata. `name` must be a string literal.
    void add(const char* name, Slice value) {
        metadata_[metadata_count_].key = grpc_slice_from_static_string(name);
        metadata_[metadata_count_].value = value.get();
        values_[metadata_count_++] = std::move(value);
    }

    // Sends the request. The call is finished when the queue reports this object.
    void start(Slice& request) {
        request_ = grpc_raw_byte_buffer_create(&request.get(), 1);
        std::array<grpc_op, 6> steps{};
        steps[0].op = GRPC_OP_SEND_INITIAL_METADATA;
        steps[0].flags = flags_;
        steps[0].data.send_initial_metadata.count = metadata_count_;
        steps[0].data.send_initial_metadata.metadata = metadata_.data();
        steps[1].op = GRPC_OP_SEND_MESSAGE;
        steps[1].data.send_message.send_message = request_;
        steps[2].op = GRPC_OP_SEND_CLOSE_FROM_CLIENT;
        steps[3].op = GRPC_OP_RECV_INITIAL_METADATA;
        steps[3].data.recv_initial_metadata.recv_initial_metadata = &leading_;
        steps[4].op = GRPC_OP_RECV_MESSAGE;
        steps[4].data.recv_message.recv_message = &reply_;
        steps[5].op = GRPC_OP_RECV_STATUS_ON_CLIENT;
        steps[5].data.recv_status_on_client.trailing_metadata = &trailing_;
        steps[5].data.recv_status_on_client.status = &status_;
        steps[5].data.recv_status_on_client.status_details = &details_.get();
        started_ = grpc_call_start_batch(call_, steps.data(), steps.size(), this, nullptr) == GRPC_CALL_OK;
    }

    void cancel() { (void)grpc_call_cancel(call_, nullptr); }

    // Waits until the call is finished.
    Reply wait() {
        if (!started_) return {.status = GRPC_STATUS_INTERNAL, .details = "gRPC rejected the call"};
        (void)finished(gpr_inf_future(GPR_CLOCK_REALTIME));
        Reply reply{.status = status_};
        if (status_ == GRPC_STATUS_OK)
            reply.message = read_message(reply_);
        else
            reply.details = std::string(details_.bytes());
        return reply;
    }
    // Waits until `by` at the latest, and returns whether the call has finished.
    bool finished(gpr_timespec by) {
        if (started_ && !finished_) finished_ = queue_.wait(this, by).type == GRPC_OP_COMPLETE;
        return finished_ || !started_;
    }

private:
    grpc_call* call_;
    const CallQueue& queue_;
    std::uint32_t flags_;
    std::array<grpc_metadata, 2> metadata_{};
    std::array<Slice, 2> values_{}; // owns the values in metadata_
    std::size_t metadata_count_ = 0;
    grpc_metadata_array leading_{};
    grpc_metadata_array trailing_{};
    grpc_byte_buffer* request_ = nullptr;
    grpc_byte_buffer* reply_ = nullptr;
    grpc_status_code status_ = GRPC_STATUS_UNKNOWN;
    Slice details_{};
    bool started_ = false;
    bool finished_ = false;
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
