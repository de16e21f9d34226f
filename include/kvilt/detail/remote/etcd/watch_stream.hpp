// A watch stream from one etcd server.
#pragma once

#include <kvilt/detail/remote/etcd/connection.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

// Not thread-safe. The server ends the stream when it shuts down or loses its leader.
class WatchStream {
public:
    // `token` may be empty.
    WatchStream(const Connection& connection, const std::string& token, std::string request)
        : call_(grpc_channel_create_registered_call(connection.channel(), nullptr, GRPC_PROPAGATE_DEFAULTS,
                                                    queue_.get(), connection.method(Method::watch),
                                                    gpr_inf_future(GPR_CLOCK_REALTIME), nullptr)) {
        grpc_metadata_array_init(&leading_);
        grpc_metadata_array_init(&trailing_);
        Slice message(std::move(request));
        request_ = grpc_raw_byte_buffer_create(&message.get(), 1);
        metadata_[0].key = Slice::copy("hasleader");
        metadata_[0].value = Slice::copy("true");
        metadata_[1].key = Slice::copy("token");
        metadata_[1].value = Slice::copy(token);

        grpc_op send[2]{};
        send[0].op = GRPC_OP_SEND_INITIAL_METADATA;
        send[0].data.send_initial_metadata.count = token.empty() ? 1 : 2;
        send[0].data.send_initial_metadata.metadata = metadata_;
        send[1].op = GRPC_OP_SEND_MESSAGE;
        send[1].data.send_message.send_message = request_;
        start(send, 2, &request_);

        grpc_op begin{};
        begin.op = GRPC_OP_RECV_INITIAL_METADATA;
        begin.data.recv_initial_metadata.recv_initial_metadata = &leading_;
        start(&begin, 1, &leading_);

        grpc_op end{};
        end.op = GRPC_OP_RECV_STATUS_ON_CLIENT;
        end.data.recv_status_on_client.trailing_metadata = &trailing_;
        end.data.recv_status_on_client.status = &status_;
        end.data.recv_status_on_client.status_details = &details_.get();
        start(&end, 1, &status_);
        receive();
    }
    WatchStream(const WatchStream&) = delete;
    WatchStream& operator=(const WatchStream&) = delete;
    ~WatchStream() {
        (void)grpc_call_cancel(call_, nullptr);
        const gpr_timespec forever = gpr_inf_future(GPR_CLOCK_REALTIME);
        for (void* const tag :
             {static_cast<void*>(&request_), static_cast<void*>(&leading_), static_cast<void*>(&status_)})
            (void)queue_.wait(tag, forever);
        if (receiving_) (void)queue_.wait(&message_, forever);
        if (message_ != nullptr) grpc_byte_buffer_destroy(message_);
        grpc_byte_buffer_destroy(request_);
        for (grpc_metadata& one : metadata_) {
            grpc_slice_unref(one.key);
            grpc_slice_unref(one.value);
        }
        grpc_metadata_array_destroy(&leading_);
        grpc_metadata_array_destroy(&trailing_);
        grpc_call_unref(call_);
    }

    // Returns the next message, or an empty optional if none arrives by `until` or the stream has ended.
    std::optional<Slice> next(gpr_timespec until) {
        if (!receiving_ || queue_.wait(&message_, until).type != GRPC_OP_COMPLETE) return std::nullopt;
        receiving_ = false;
        if (message_ == nullptr) return std::nullopt;
        Slice message = read_message(message_);
        grpc_byte_buffer_destroy(std::exchange(message_, nullptr));
        receive();
        return message;
    }
    bool ended() const noexcept { return !receiving_; }

private:
    void start(const grpc_op* steps, std::size_t count, void* tag) {
        (void)grpc_call_start_batch(call_, steps, count, tag, nullptr); // fails only if gRPC is misused
    }
    void receive() {
        grpc_op step{};
        step.op = GRPC_OP_RECV_MESSAGE;
        step.data.recv_message.recv_message = &message_;
        start(&step, 1, &message_);
        receiving_ = true;
    }

    CallQueue queue_{};
    grpc_call* call_;
    grpc_metadata metadata_[2]{};
    grpc_metadata_array leading_{};
    grpc_metadata_array trailing_{};
    grpc_byte_buffer* request_ = nullptr;
    grpc_byte_buffer* message_ = nullptr;
    grpc_status_code status_ = GRPC_STATUS_UNKNOWN;
    Slice details_{};
    bool receiving_ = false;
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
