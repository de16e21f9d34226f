// expect: is ambiguous
// A file that uses unqualified names from both kvilt and std must write std::partition. See docs/reference/errors.md.
#include <kvilt/partition/single.hpp>

#include <algorithm>
#include <vector>

using namespace kvilt;
using namespace std;

auto refused(vector<int>& numbers) {
    return partition(numbers.begin(), numbers.end(), [](int number) { return number > 0; });
}
