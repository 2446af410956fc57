#pragma once
// A vector that keeps its first `kInline` elements inside the object. A short vector then needs no
// allocation, and is in the processor's cache whenever its owner is. Boost has such a container, but the
// client library does not depend on Boost.
//
// The methods behave like those of std::vector, with one exception: moving the vector invalidates pointers to
// its elements.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <type_traits>
#include <utility>

#include "crdt/base/ensure.h"

// GCC cannot always tell that the capacity selects the member of the union.
#pragma GCC diagnostic push
#ifndef __clang__
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"
#endif

namespace atolldb {

template <typename T, uint32_t kInline>
class SmallVector {
 public:
  using value_type = T;

  SmallVector() noexcept : heap_(nullptr) {}
  SmallVector(std::initializer_list<T> elements) : SmallVector() { copy(elements); }
  SmallVector(const SmallVector& other) : SmallVector() { copy(other); }
  SmallVector(SmallVector&& other) noexcept : SmallVector() {
    if (!other.empty()) take(other);
  }
  SmallVector& operator=(const SmallVector& other) {
    if (this == &other) return *this;
    clear();
    copy(other);
    return *this;
  }
  SmallVector& operator=(SmallVector&& other) noexcept {
    if (this == &other) return *this;
    release();
    take(other);
    return *this;
  }
  [[gnu::always_inline]] ~SmallVector() {
    if (capacity_ != kInline || (size_ != 0 && !std::is_trivially_destructible_v<T>)) release();
  }

  [[gnu::always_inline]] bool empty() const { return size_ == 0; }
  [[gnu::always_inline]] size_t size() const { return size_; }
  size_t capacity() const { return capacity_; }
  size_t heap_bytes() const { return capacity_ == kInline ? 0 : capacity_ * sizeof(T); }
  [[gnu::always_inline]] T* begin() { return capacity_ == kInline ? inline_ : heap_; }
  [[gnu::always_inline]] const T* begin() const { return capacity_ == kInline ? inline_ : heap_; }
  [[gnu::always_inline]] T* end() { return begin() + size_; }
  [[gnu::always_inline]] const T* end() const { return begin() + size_; }
  T& operator[](size_t index) { return begin()[checked(index)]; }
  const T& operator[](size_t index) const { return begin()[checked(index)]; }
  T& front() { return (*this)[0]; }
  const T& front() const { return (*this)[0]; }
  T& back() { return (*this)[size() - 1]; }
  const T& back() const { return (*this)[size() - 1]; }

  void reserve(size_t count) {
    if (count > capacity_) move_to_heap(count);
  }
  void shrink_to_fit() { *this = SmallVector(*this); }
  void push_back(const T& element) { push_back(T(element)); }
  void push_back(T&& element) {
    if (size_ == capacity_) move_to_heap(2 * capacity());
    new (end()) T(std::move(element));
    ++size_;
  }
  T* insert(const T* before, T element) {
    const ptrdiff_t index = before - begin();
    push_back(std::move(element));
    for (T* at = end() - 1; at != begin() + index; --at) std::swap(at[0], at[-1]);
    return begin() + index;
  }
  void erase(T* at) { truncate(std::move(at + 1, end(), at)); }
  // `goes` sees each element once, in order, and may change it.
  template <typename Goes>
  void erase_if(const Goes& goes) {
    T* kept = begin();
    for (T& element : *this) {
      if (goes(element)) continue;
      if (kept != &element) *kept = std::move(element);
      ++kept;
    }
    truncate(kept);
  }
  void clear() { truncate(begin()); }

  friend bool operator==(const SmallVector& a, const SmallVector& b) {
    return std::equal(a.begin(), a.end(), b.begin(), b.end());
  }

 private:
  [[gnu::always_inline]] size_t checked(size_t index) const {
    ensure(index < size_, "an index lies within its vector");
    return index;
  }
  void truncate(T* new_end) {
    std::destroy(new_end, end());
    size_ = static_cast<uint32_t>(new_end - begin());
  }
  // Requires: this vector is empty.
  template <typename Elements>
  void copy(const Elements& elements) {
    reserve(elements.size());
    for (const T& element : elements) {
      new (end()) T(element);
      ++size_;
    }
  }
  // Requires: this vector is empty, and owns no heap memory.
  void take(SmallVector& other) {
    size_ = std::exchange(other.size_, 0);
    capacity_ = std::exchange(other.capacity_, kInline);
    if (capacity_ == kInline)
      relocate(other.inline_, std::min(size_, kInline), inline_);
    else
      heap_ = other.heap_;
  }
  static void relocate(T* from, uint32_t count, T* to) {
    for (uint32_t i = 0; i < count; ++i) {
      new (to + i) T(std::move(from[i]));
      std::destroy_at(from + i);
    }
  }
  void release() {
    clear();
    if (capacity_ != kInline) std::allocator<T>().deallocate(heap_, capacity_);
    capacity_ = kInline;
  }
  [[gnu::noinline]] void move_to_heap(size_t count) {
    ensure(count <= UINT32_MAX, "a small vector has fewer than 2^32 elements");
    T* const larger = std::allocator<T>().allocate(count);
    relocate(begin(), size_, larger);
    if (capacity_ != kInline) std::allocator<T>().deallocate(heap_, capacity_);
    heap_ = larger;
    capacity_ = static_cast<uint32_t>(count);
  }

  uint32_t size_ = 0, capacity_ = kInline;
  union {
    T* heap_;  // This member is in use if the capacity exceeds kInline.
    T inline_[kInline];
  };
};

}  // namespace atolldb

#pragma GCC diagnostic pop
