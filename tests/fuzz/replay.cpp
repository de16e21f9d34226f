// The main function of a fuzz target without libFuzzer: runs the empty input and each file of a corpus directory.
#include "input.hpp"
#include <filesystem>
#include <fstream>
#include <iterator>

int main(int count, char** arguments) {
    fuzz::require(count == 2);
    const std::uint8_t nothing = 0;
    LLVMFuzzerTestOneInput(&nothing, 0);
    std::size_t inputs = 0;
    for (const auto& entry : std::filesystem::directory_iterator(arguments[1])) {
        std::fprintf(stderr, "%s\n", entry.path().c_str());
        std::ifstream file(entry.path(), std::ios::binary);
        const std::string input(std::istreambuf_iterator<char>(file), {});
        LLVMFuzzerTestOneInput(reinterpret_cast<const std::uint8_t*>(input.data()), input.size());
        ++inputs;
    }
    fuzz::require(inputs > 0);
}
