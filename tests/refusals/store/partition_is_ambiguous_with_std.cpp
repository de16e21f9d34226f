// expect: is ambiguous
// Documented in docs/reference/errors.md: if a file uses the names of both kvilt and std without a prefix, it must
// write std::partition.
#include <kvilt/partition/single.hpp>

#include <algorithm>
#include <vector>

using namespace kvilt;
using namespace std;

auto refused(vector<int>& numbers) {
    return partition(numbers.begin(), numbers.end(), [](int number) { return number > 0; });
}
