// A small program that needs kvilt's headers, xxHash, Boost and the component libraries.
#include <kvilt/core/storage/checksum.hpp>

#include <boost/hana/version.hpp>

#include <string>

#ifdef WITH_LZ4
#include <kvilt/table/compression_lz4.hpp>
#endif
#ifdef WITH_ZSTD
#include <kvilt/table/compression_zstd.hpp>
#endif
#ifdef WITH_POSTGRES
#include <kvilt/postgres.hpp>
#endif
#ifdef WITH_ETCD
#include <grpc/grpc.h>
#include <protozero/varint.hpp>
#endif
#ifdef WITH_REDIS
#include <hiredis/read.h>
#include <openssl/ssl.h>
#endif

int main() {
    std::string packed;
    bool well = kvilt::hash_key("key") != kvilt::hash_key("another key");
#ifdef WITH_LZ4
    well = well && kvilt::compression::Lz4::compress("value", packed);
#endif
#ifdef WITH_ZSTD
    well = well && kvilt::compression::Zstd::compress("value", packed);
#endif
#ifdef WITH_POSTGRES
    well = well && PQlibVersion() >= 14'00'00;
#endif
#ifdef WITH_ETCD
    well = well && grpc_version_string() != nullptr && protozero::length_of_varint(300) == 2;
#endif
#ifdef WITH_REDIS
    well = well && redisReaderCreateWithFunctions(nullptr) != nullptr && TLS_client_method() != nullptr;
#endif
    return well ? 0 : 1;
}
