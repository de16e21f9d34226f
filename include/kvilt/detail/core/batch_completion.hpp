// Lets a batch preserve the fields and indexes of a collection that the program does not declare.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/function_ref.hpp>

namespace kvilt {
struct AllEqual;
class Batch;
} // namespace kvilt

namespace kvilt::detail {

struct StoredValue;

// The store, transaction or bulk load that receives a batch.
struct BatchTarget {
    FunctionRef<Result<bool>(Bytes key, StoredValue& value)> read;
    // Returns false if the condition does not hold. `indexed` is the row prefix of a table whose index entries were
    // added, or empty.
    FunctionRef<Result<bool>(const Batch&, const AllEqual&, Bytes indexed)> commit;
};

// Reads the rows that a batch replaces, and commits a batch that has their unknown fields and index entries too.
using BatchCompletion = Result<void> (*)(const Batch&, const BatchTarget&);

} // namespace kvilt::detail
