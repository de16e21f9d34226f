// Stores Protocol Buffers messages. See docs/guides/codecs.md.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include "../expect.hpp"
#include "person.pb.h"
#include <filesystem>

template <class Message>
struct ProtobufCodec {
    static void append(std::string& to, const Message& message) {
        if (!message.AppendToString(&to)) throw std::length_error("the message exceeds 2 GiB");
    }
    static kvilt::Result<Message> decode(kvilt::Bytes bytes) {
        Message message;
        if (message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return message;
        return kvilt::failure(kvilt::Errc::incompatible, "decode", "not a " + message.GetTypeName());
    }
};

template <>
struct kvilt::ValueCodec<contacts::Person> : ProtobufCodec<contacts::Person> {
    static constexpr std::string_view schema = "protobuf contacts.Person";
};

int main() {
    std::filesystem::remove_all("contacts"); // left over from an earlier run
    auto db = kvilt::Database::open("contacts").value();
    auto people = kvilt::Map<int, contacts::Person>::open(db, "people").value();

    contacts::Person ann;
    ann.set_name("Ann");
    people.put(1, ann).value();
    people.update(1, [](contacts::Person& person) { person.add_emails("ann@example.com"); }).value();
    const contacts::Person stored = people.get(1).required();
    expect(stored.name() == "Ann" && stored.emails_size() == 1, "a message can be stored and updated");

    people.put(2, contacts::Person()).value();
    expect(people.get(2).value().has_value(), "an empty message is not a missing one");

    db.put("garbage", "\xff\xff").value();
    expect(db.get<contacts::Person>("garbage").error() == kvilt::Errc::incompatible, "other bytes are an error");
}
