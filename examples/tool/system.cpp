// Definitions for system.hpp.
#include "system.hpp"

#include <kvilt/core/path.hpp>
#include <kvilt/env/system.hpp>

#include <filesystem>

#ifdef _WIN32
#include <fcntl.h>
#include <io.h>
#include <windows.h>
// shellapi.h must follow windows.h
#include <shellapi.h>
#else
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>
#endif

namespace tool {

#ifdef _WIN32

// The arguments of main() are in the ANSI code page, which lacks most letters.
std::vector<std::string> arguments_of(int count, char** words) {
    wchar_t** const wide = ::CommandLineToArgvW(::GetCommandLineW(), &count);
    if (wide == nullptr) return {words[0]};
    std::vector<std::string> arguments;
    for (int n = 0; n < count; ++n) arguments.push_back(kvilt::Path(wide[n]));
    ::LocalFree(wide);
    return arguments;
}

void use_binary_streams() {
    ::_setmode(::_fileno(stdout), _O_BINARY);
    if (!is_terminal(stdin)) ::_setmode(::_fileno(stdin), _O_BINARY); // a console needs Ctrl+Z to end its input
    static const UINT before = ::GetConsoleOutputCP();
    ::SetConsoleOutputCP(CP_UTF8);
    std::atexit([] { ::SetConsoleOutputCP(before); });
}

bool is_terminal(std::FILE* stream) { return ::_isatty(::_fileno(stream)) != 0; }
void restrict_new_output(std::uint32_t) {}
void raise_open_file_limit() {}

// The library recognizes links by the identity of the files.
std::string real_path(const std::string& path) { return kvilt::Environment::system().files->absolute(path); }

#else

std::vector<std::string> arguments_of(int count, char** words) { return {words, words + count}; }

void use_binary_streams() {}

bool is_terminal(std::FILE* stream) { return ::isatty(::fileno(stream)) == 1; }

void restrict_new_output(std::uint32_t mode) {
    struct stat out{};
    if (::fstat(STDOUT_FILENO, &out) == 0 && S_ISREG(out.st_mode) && out.st_size == 0)
        ::fchmod(STDOUT_FILENO, static_cast<mode_t>(out.st_mode & mode));
}

void raise_open_file_limit() {
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) == -1) return;
    // macOS reports no hard limit, but rejects a soft limit above kern.maxfilesperproc.
    const rlim_t before = limit.rlim_cur;
    for (limit.rlim_cur = limit.rlim_max; limit.rlim_cur > before && ::setrlimit(RLIMIT_NOFILE, &limit) == -1;)
        limit.rlim_cur /= 2;
}

std::string real_path(const std::string& path) {
    const std::string whole = kvilt::Environment::system().files->absolute(path);
    std::error_code error;
    const std::string real = std::filesystem::weakly_canonical(whole, error).string();
    return error ? whole : real;
}

#endif

} // namespace tool
