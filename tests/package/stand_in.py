# Stands in for a ConanCenter package whose headers and libraries are installed on the system.
import os

from conan import ConanFile


class StandInConan(ConanFile):
    options = {"header_only": [True]}
    default_options = {"header_only": True}

    def package_info(self):
        components = {"boost": "headers", "grpc": "grpc++", "hiredis": "hiredislib", "libpq": "pq", "openssl": "ssl"}
        component = components.get(self.name)
        info = self.cpp_info.components[component] if component else self.cpp_info
        info.includedirs = os.environ.get("KVILT_STAND_IN_INCLUDE", "").split()
        if self.name == "boost":
            info.set_property("cmake_target_name", "Boost::headers")
        elif self.name == "grpc":
            # kvilt calls only the C core, which grpc++ brings along. Debian has that in libgrpc-dev.
            info.system_libs = ["grpc", "gpr"]
        elif self.name not in ("xxhash", "protozero"):
            info.system_libs = [component.removesuffix("lib") if component else self.name]
