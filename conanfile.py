# In a checkout, `conan create .` packages what is there. tests/package/ports.cmake makes of this file what the public
# index of Conan wants, which takes the sources from an archive.
import os
import re

from conan import ConanFile
from conan.errors import ConanInvalidConfiguration
from conan.tools.build import check_min_cppstd
from conan.tools.files import copy, get, load
from conan.tools.layout import basic_layout
from conan.tools.scm import Version

required_conan_version = ">=2.0.9"


class KviltConan(ConanFile):
    name = "kvilt"
    description = "A key-value store assembled from policies at compile time"
    license = "BSL-1.0"
    topics = ("key-value", "database", "lsm", "header-only")
    package_type = "header-library"
    settings = "os", "arch", "compiler", "build_type"
    options = {f"with_{component}": [True, False] for component in ("lz4", "zstd", "postgres", "etcd", "redis")}
    default_options = {option: False for option in options}
    no_copy_source = True

    def set_version(self):
        if not self.version:
            text = load(self, os.path.join(self.recipe_folder, "include/kvilt/version.hpp"))
            self.version = ".".join(re.findall(r"KVILT_VERSION_(?:MAJOR|MINOR|PATCH) (\d+)", text))

    def export_sources(self):
        if not self.conan_data:
            for pattern in ("LICENSE", "include/*"):
                copy(self, pattern, self.recipe_folder, os.path.join(self.export_sources_folder, "src"))

    def layout(self):
        basic_layout(self, src_folder="src")

    def requirements(self):
        self.requires("boost/1.93.0", options={"header_only": True})
        self.requires("xxhash/0.8.4")
        if self.options.with_lz4:
            self.requires("lz4/1.11.1")
        if self.options.with_zstd:
            self.requires("zstd/1.6.0")
        if self.options.with_postgres:
            self.requires("libpq/17.11")
        if self.options.with_etcd:
            self.requires("grpc/1.84.0")
            self.requires("protozero/1.7.1")
        if self.options.with_redis:
            self.requires("hiredis/1.5.1")
            self.requires("openssl/[>=1.1 <4]")

    def package_id(self):
        self.info.clear()

    def validate(self):
        if self.settings.os not in ("Linux", "Macos", "Windows") or self.settings.arch not in ("x86_64", "armv8"):
            raise ConanInvalidConfiguration(f"{self.ref} is for Linux, macOS and Windows on x86_64 and armv8")
        for component in ("postgres", "etcd", "redis"):
            if self.settings.os == "Windows" and self.options.get_safe(f"with_{component}"):
                raise ConanInvalidConfiguration(f"{self.ref}: with_{component} needs Linux or macOS")
        compiler = str(self.settings.compiler)
        with_libcxx = self.settings.get_safe("compiler.libcxx") == "libc++"
        least = {"gcc": "12", "clang": "16" if with_libcxx else "19", "apple-clang": "16", "msvc": "194"}.get(compiler)
        if least is None or Version(self.settings.compiler.version) < least:
            found = f"{compiler} {self.settings.compiler.version}"
            raise ConanInvalidConfiguration(
                f"{self.ref} needs gcc 12, clang 19 (16 with libc++), apple-clang 16 or msvc 194; not {found}")
        check_min_cppstd(self, 23)

    def source(self):
        if self.conan_data:
            get(self, **self.conan_data["sources"][self.version], strip_root=True)

    def package(self):
        copy(self, "LICENSE", self.source_folder, os.path.join(self.package_folder, "licenses"))
        copy(self, "*", os.path.join(self.source_folder, "include"), os.path.join(self.package_folder, "include"))

    def package_info(self):
        self.cpp_info.set_property("cmake_file_name", "kvilt")
        # Defines kvilt::compiled, which the consumer builds from the packaged sources with its own flags.
        self.cpp_info.set_property("cmake_build_modules", [os.path.join("include", "kvilt", "src", "compiled.cmake")])
        requirements = {"kvilt": ["boost::headers", "xxhash::xxhash"]}
        libraries = {
            "lz4": ["lz4::lz4"],
            "zstd": ["zstd::zstd"],
            "postgres": ["libpq::pq"],
            "etcd": ["grpc::grpc++", "protozero::protozero"],
            "redis": ["hiredis::hiredislib", "openssl::ssl"],
        }
        for component, targets in libraries.items():
            if self.options.get_safe(f"with_{component}"):
                requirements[component] = ["kvilt", *targets]
        for component, requires in requirements.items():
            info = self.cpp_info.components[component]
            info.set_property("cmake_target_name", f"kvilt::{component}")
            info.requires = requires
            if component in ("lz4", "zstd"):
                info.defines = [f"KVILT_WITH_{component.upper()}"]
            info.bindirs = []
            info.libdirs = []
        core = self.cpp_info.components["kvilt"]
        core.system_libs = {"Linux": ["pthread"], "Windows": ["advapi32"]}.get(str(self.settings.os), [])
        if self.settings.os == "Windows":  # see CMakeLists.txt
            flags = {"gcc": ["-Wa,-mbig-obj"], "msvc": ["/bigobj", "/Zc:preprocessor"]}
            core.cxxflags = flags.get(str(self.settings.compiler), [])
