// The first program of docs/tutorial/first_store.md: counts how many times it has been run.
#include <kvilt/kvilt.hpp>

#include <iostream>

int main() {
    auto db = kvilt::Database::open("hello-data").value();

    const int runs = db.get<int>("runs").value().value_or(0) + 1;
    db.put("runs", runs).value();

    std::cout << "This is run number " << runs << ".\n";
}
