// Runs a program with the address of an etcd server as its argument: with_etcd PROGRAM. The server ends with it.
#include "etcd/etcd_servers.hpp"

int main(int, char** arguments) {
    if (!kvilt::EtcdServers::installed()) return 0;
    const kvilt::EtcdServers servers({.members = 1});
    return std::system((std::string(arguments[1]) + " " + servers.address(0).text()).c_str()) == 0 ? 0 : 1;
}
