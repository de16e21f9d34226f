// Starts an etcd server and runs a program with its address as the argument: with_etcd PROGRAM. The server stops when
// the program exits.
#include "etcd/etcd_servers.hpp"

int main(int, char** arguments) {
    if (!kvilt::EtcdServers::installed()) return 0;
    const kvilt::EtcdServers servers({.members = 1});
    return std::system((std::string(arguments[1]) + " " + servers.address(0).text()).c_str()) == 0 ? 0 : 1;
}
