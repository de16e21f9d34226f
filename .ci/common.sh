# What .ci/run and .ci/platforms share.

windows_packages=(g++-mingw-w64-x86-64-posix wine wine64)

headline() {
    printf '\n==== %4d s  %s\n' "$SECONDS" "$1"
}

install_packages() {
    local package missing=()
    for package in "$@"; do
        dpkg-query -W -f='${Status}' "$package" 2>/dev/null | grep -q '^install ok installed$' || missing+=("$package")
    done
    if ((${#missing[@]})); then
        export DEBIAN_FRONTEND=noninteractive
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends "${missing[@]}"
    fi
}

# Compiling is more than half of the work, so a second run on the same machine reuses the objects whose sources have not
# changed. Set CCACHE_RECACHE=1 to time a first run. The compilers run faster with their heaps in huge pages.
export CMAKE_CXX_COMPILER_LAUNCHER="env;GLIBC_TUNABLES=glibc.malloc.hugetlb=1;ccache"
