# Shared by .ci/run and .ci/release: packages, the compiler cache, and steps that record their time.

suite_packages=(
    g++ cmake make ninja-build mold ccache time git ca-certificates
    libboost-dev libxxhash-dev doctest-dev libcli11-dev liblz4-dev libzstd-dev
    libgrpc-dev libprotozero-dev libhiredis-dev libssl-dev etcd-server etcd-client
    libpq-dev postgresql pgbouncer
    clang-19 llvm-19 libclang-rt-19-dev clang-format-19 python3 redis-server
    libleveldb-dev python3-plyvel libcpp-httplib-dev nlohmann-json3-dev pkgconf libprotobuf-dev protobuf-compiler
    doxygen btrfs-progs libsqlite3-dev
)

# Compiling is more than half of the work, so a second run on the same machine reuses the objects whose sources have not
# changed. Set CCACHE_RECACHE=1 to time a first run. The compilers run faster with their heaps in huge pages.
export CMAKE_CXX_COMPILER_LAUNCHER="env;GLIBC_TUNABLES=glibc.malloc.hugetlb=1;ccache" CCACHE_DEPEND=1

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

# The expected costs hold only for one version of g++, and CMake leaves out their tests with any other.
require_toolchain() {
    local gcc cmake
    gcc=$(g++ -dumpfullversion) cmake=$(cmake --version | sed -n '1s/.* //p')
    [[ $gcc == 16.* ]] && printf '%s\n' 4.4 "$cmake" | sort -CV && return
    echo "failed: these checks need exactly g++ 16, and CMake 4.4 or newer. The PATH has g++ $gcc and CMake $cmake."
    echo "On Debian 12, .ci/install_toolchain installs them."
    exit 1
}

# configure PRESET OPTION...: Ninja keeps all cores busy across targets, and logs the time of each object.
configure() {
    CMAKE_GENERATOR=Ninja cmake --preset "$@" --log-level=WARNING
}

# begin_steps DIRECTORY: starts a new record of steps there.
begin_steps() {
    steps=$PWD/$1
    rm -rf "$steps"
    mkdir -p "$steps"
}

# step NAME COMMAND...: runs a command or function, prefixes its output with NAME, and records its times and status.
# It always succeeds, so that one failure does not hide the next. Do not call it in a condition, where bash would turn
# off `set -e` inside the command.
step() {
    local name=$1 start=$SECONDS
    shift
    headline "$name"
    echo "$name" >>"$steps/names"
    (
        set +e
        TIMEFORMAT="$start %0R %0U %0S"
        { time { (set -e; "$@") 2>&1; }; } 2>"$steps/$name.time" | tee "$steps/$name.log" | sed -u "s/^/$name: /"
        echo "${PIPESTATUS[0]}" >"$steps/$name.status"
    )
}

passed() {
    [[ -f $steps/$1.status && $(<"$steps/$1.status") == 0 ]]
}

print_times() {
    local name start wall user system
    headline "where the time went, in seconds"
    printf '%-16s %7s %7s %7s\n' step start elapsed CPU
    while read -r name; do
        read -r start wall user system <"$steps/$name.time" || continue
        printf '%-16s %7d %7d %7d  %s\n' "$name" "$start" "$wall" $((user + system)) "$(passed "$name" || echo FAILED)"
    done <"$steps/names"
    printf '\nThe slowest objects, including their wait for a core:\n'
    find build -maxdepth 2 -name .ninja_log -newermt "-$SECONDS seconds" -exec awk '
        !/^#/ { sub(/.*CMakeFiles./, "", $4); split(FILENAME, path, "/"); took[path[2] ": " $4] = ($2 - $1) / 1000 }
        END { for (object in took) printf "%7d  %s\n", took[object], object }' {} + | sort -rn | sed -n 1,15p
    printf '\nThe slowest tests, likewise:\n'
    (cd "$steps" && awk '/ Test +#[0-9]+: .* sec$/ { printf "%7d  %s: %s\n", $(NF - 1), FILENAME, $4 }' *.log) |
        sed 's/[.]log:/:/' | sort -rn | sed -n 1,15p
}

# Prints the times, and fails if a step did. The steps' output is interleaved, so it also repeats compiler errors,
# failed assertions, crashes and timeouts.
end_steps() {
    local name failed=()
    print_times
    while read -r name; do
        passed "$name" && continue
        failed+=("$name")
        headline "why $name failed"
        grep -aE -B4 -A3 -e ' error: |: (FATAL )?ERROR: |^terminate called|Assertion .* failed' \
            -e 'Sanitizer: |^  Previous .* of size ' "$steps/$name.log" | cut -c 1-300 | head -n 30 || true
        tail -n 10 "$steps/$name.log" | cut -c 1-300
    done <"$steps/names"
    if ((${#failed[@]})); then
        headline "failed: ${failed[*]}"
        exit 1
    fi
    headline "passed"
}
