// Starts, pauses and kills real server processes. The servers exit with the test, however it ends.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <fstream>
#include <functional>
#include <iterator>
#include <netinet/in.h>
#include <signal.h>
#include <spawn.h>
#include <stdexcept>
#include <string>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

extern char** environ;

namespace kvilt {

// A server's place: an address of loopback, and a port.
struct ServerAddress {
    std::string host;
    std::uint16_t port = 0;
    std::string text() const { return host + ":" + std::to_string(port); }
};

// Each server of a cluster has an address of its own. 127.0.0.1 is that of clients.
inline std::string server_host(std::size_t n) { return "127.0.0." + std::to_string(n + 2); }

// Whether a program can be found in PATH. If not, it says that a test is skipped.
inline bool is_installed(const std::string& program) {
    const char* path = std::getenv("PATH");
    std::string folder;
    for (const char* c = path == nullptr ? "/usr/bin" : path;; ++c) {
        if (*c != ':' && *c != 0) {
            folder += *c;
        } else {
            if (::access((folder + "/" + program).c_str(), X_OK) == 0) return true;
            if (*c == 0) {
                std::fprintf(stderr, "skipped: %s is not installed\n", program.c_str());
                return false;
            }
            folder.clear();
        }
    }
}

// How long a test waits for what must happen, also on a machine that has much else to do. As the time limit of a store,
// it keeps an election or a late answer from becoming an error.
inline constexpr std::chrono::seconds patience{120};

// Waits until `holds` does. Returns whether it did.
inline bool wait_until(const std::function<bool()>& holds) {
    const auto end = std::chrono::steady_clock::now() + patience;
    while (!holds()) {
        if (std::chrono::steady_clock::now() > end) return false;
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return true;
}

// Repeats a call of a store until it succeeds, and returns its value. Otherwise it throws the last error.
template <class Call>
auto until_answered(Call call) {
    const auto end = std::chrono::steady_clock::now() + patience;
    for (;;) {
        auto result = call();
        if (result.ok() || std::chrono::steady_clock::now() > end) return std::move(result).value();
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
}

// Runs `holds` in a forked child, and returns its result.
inline bool holds_in_child(const std::function<bool()>& holds) {
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(static_cast<unsigned>(patience.count()));
        try {
            ::_exit(holds() ? 0 : 1);
        } catch (...) { // must not return into the test runner
            ::_exit(2);
        }
    }
    int status = -1;
    return ::waitpid(child, &status, 0) == child && status == 0;
}

// A directory with the files of some servers, and these servers. The destructor kills them and removes the directory.
// If the test itself is killed, a shell that waits for its end does so.
class ServerProcesses {
public:
    ServerProcesses() {
        directory_ = std::string(base_directory()) + "/kvilt-servers-XXXXXX";
        int ends[2]{};
        if (::mkdtemp(directory_.data()) == nullptr || ::pipe2(ends, O_CLOEXEC) != 0)
            throw std::runtime_error("cannot make a directory for servers");
        ::chmod(directory_.c_str(), 0711); // servers may run as other users
        tell_ = ends[1];
        guard_ =
            spawn({"sh", "-c",
                   "trap '' INT TERM HUP; while read -r line; do pids=$line; done;"
                   "[ -z \"$pids\" ] || kill -9 $pids; for n in 1 2 3 4 5; do rm -rf \"$0\" && exit; sleep 0.1; done",
                   directory_},
                  ends[0], "/dev/null");
        ::close(ends[0]);
    }
    ServerProcesses(const ServerProcesses&) = delete;
    ServerProcesses& operator=(const ServerProcesses&) = delete;
    ~ServerProcesses() {
        for (std::size_t n = 0; n < pids_.size(); ++n) kill(n);
        ::close(tell_);
        ::waitpid(guard_, nullptr, 0);
    }

    const std::string& directory() const noexcept { return directory_; }
    std::string log_file(std::size_t n) const { return directory_ + "/" + std::to_string(n) + ".log"; }

    // Servers that start from now on run as users of their own, by whom a firewall can tell them apart. Needs root.
    void give_users(uid_t first) { first_user_ = first; }
    uid_t user_of(std::size_t n) const noexcept { return first_user_ + static_cast<uid_t>(n); }

    // Starts the server `n`, which does not run, in its own directory, where an earlier one may have left its files.
    // Its output goes to its log file.
    void start(std::size_t n, std::vector<std::string> command) {
        if (pids_.size() <= n) pids_.resize(n + 1, 0);
        const std::string own = directory_of(n);
        ::mkdir(own.c_str(), 0700);
        if (first_user_ != 0) {
            const std::string user = std::to_string(user_of(n));
            if (::chown(own.c_str(), user_of(n), user_of(n)) != 0) throw std::runtime_error("cannot chown " + own);
            command.insert(command.begin(), {"setpriv", "--reuid=" + user, "--regid=" + user, "--clear-groups"});
        }
        pids_[n] = spawn(command, -1, log_file(n).c_str());
        tell_guard();
    }
    std::string directory_of(std::size_t n) const { return directory_ + "/" + std::to_string(n); }

    bool runs(std::size_t n) {
        if (pids_[n] == 0) return false;
        if (::waitpid(pids_[n], nullptr, WNOHANG) == 0) return true;
        pids_[n] = 0;
        tell_guard();
        return false;
    }
    void kill(std::size_t n) {
        if (pids_[n] == 0) return;
        ::kill(pids_[n], SIGKILL);
        ::waitpid(pids_[n], nullptr, 0);
        pids_[n] = 0;
        tell_guard();
    }
    // A paused server keeps its connections, but answers nothing until it is resumed.
    void pause(std::size_t n) {
        signal(n, SIGSTOP);
        if (pids_[n] != 0) ::waitpid(pids_[n], nullptr, WUNTRACED); // before that, some of its threads may go on
    }
    void resume(std::size_t n) { signal(n, SIGCONT); }

    // Waits until `answers`. Throws with the end of the log if the server ends before that, or takes too long.
    void wait_for(std::size_t n, const std::function<bool()>& answers) {
        if (wait_until([&] { return !runs(n) || answers(); }) && runs(n)) return;
        throw std::runtime_error("server " + std::to_string(n) + (runs(n) ? " does not answer" : " ended") +
                                 "; the end of its log:\n" + end_of_log(n));
    }

    std::string end_of_log(std::size_t n) const {
        std::ifstream in(log_file(n), std::ios::binary);
        const std::string text{std::istreambuf_iterator<char>(in), {}};
        return text.size() < 2000 ? text : text.substr(text.size() - 2000);
    }

    // Runs a program to its end, with its output in a log file of that name. Throws if it fails.
    void run(const std::vector<std::string>& command) {
        const std::string log = directory_ + "/" + command[0] + ".log";
        int status = 0;
        ::waitpid(spawn(command, -1, log.c_str()), &status, 0);
        if (status == 0) return;
        std::ifstream in(log);
        throw std::runtime_error(command[0] + " failed: " + std::string(std::istreambuf_iterator<char>(in), {}));
    }

private:
    // Tests kill processes, not machines. So servers need not wait for a disk, if there is enough memory.
    static const char* base_directory() {
        if (const char* const chosen = std::getenv("TMPDIR")) return chosen;
        struct statvfs memory{};
        const bool is_large = ::statvfs("/dev/shm", &memory) == 0 && memory.f_bavail * memory.f_frsize > 2'000'000'000;
        return is_large ? "/dev/shm" : "/tmp";
    }

    pid_t spawn(const std::vector<std::string>& command, int input, const char* output) const {
        std::vector<char*> arguments;
        for (const std::string& argument : command) arguments.push_back(const_cast<char*>(argument.c_str()));
        arguments.push_back(nullptr);
        posix_spawn_file_actions_t files;
        ::posix_spawn_file_actions_init(&files);
        if (input < 0)
            ::posix_spawn_file_actions_addopen(&files, 0, "/dev/null", O_RDONLY, 0);
        else
            ::posix_spawn_file_actions_adddup2(&files, input, 0);
        ::posix_spawn_file_actions_addopen(&files, 1, output, O_WRONLY | O_CREAT | O_APPEND, 0644);
        ::posix_spawn_file_actions_adddup2(&files, 1, 2);
        ::posix_spawn_file_actions_addclosefrom_np(&files, 3);
        posix_spawnattr_t attributes;
        ::posix_spawnattr_init(&attributes);
        ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID); // what interrupts the test does not interrupt it
        pid_t pid = 0;
        const int error = ::posix_spawnp(&pid, arguments[0], &files, &attributes, arguments.data(), environ);
        ::posix_spawnattr_destroy(&attributes);
        ::posix_spawn_file_actions_destroy(&files);
        if (error != 0) throw std::runtime_error("cannot start " + command[0]);
        return pid;
    }

    void signal(std::size_t n, int which) const {
        if (pids_[n] != 0) ::kill(pids_[n], which);
    }

    void tell_guard() const {
        std::string line;
        for (const pid_t pid : pids_)
            if (pid != 0) line += std::to_string(pid) + " ";
        line += "\n";
        if (::write(tell_, line.data(), line.size()) < 0) throw std::runtime_error("the guard of the servers is gone");
    }

    std::string directory_{};
    int tell_ = -1;
    pid_t guard_ = 0;
    uid_t first_user_ = 0;
    std::vector<pid_t> pids_{};
};

// Keeps other tests from using a port, also while its server is down. Ends with this process.
inline bool reserve_port(std::uint16_t port) {
    sockaddr_un name{}; // begins with a zero byte: it is no file
    name.sun_family = AF_UNIX;
    const std::string text = "kvilt test port " + std::to_string(port);
    text.copy(name.sun_path + 1, text.size());
    const auto bytes = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + text.size());
    const int socket = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (::bind(socket, reinterpret_cast<const sockaddr*>(&name), bytes) == 0) return true;
    ::close(socket);
    return false;
}

// A port of loopback that nobody uses now. It is below those that the system gives to clients, so that none of these
// can take it before the server does.
inline std::uint16_t free_port() {
    static unsigned next = static_cast<unsigned>(::getpid()) * 37;
    for (;;) {
        const auto port = static_cast<std::uint16_t>(10'000 + next++ % 20'000);
        const int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_port = htons(port);
        const bool is_free = ::bind(socket, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
        ::close(socket);
        if (is_free && reserve_port(port)) return port;
    }
}

// The key and certificate of servers with addresses of loopback. Its own issuer, so also the file of who may sign.
struct TestCertificate {
    explicit TestCertificate(ServerProcesses& servers)
        : certificate_file(servers.directory() + "/certificate.pem"), key_file(servers.directory() + "/key.pem") {
        std::string names = "subjectAltName=DNS:localhost";
        for (const char last : std::string("123456789")) names += std::string(",IP:127.0.0.") + last;
        servers.run({"openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                     "-days", "2", "-subj", "/CN=localhost", "-addext", names, "-keyout", key_file, "-out",
                     certificate_file});
        ::chmod(key_file.c_str(), 0644);
    }
    std::string certificate_file;
    std::string key_file;
};

} // namespace kvilt
