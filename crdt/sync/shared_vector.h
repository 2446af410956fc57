#pragma once
// A copy-on-write vector of a fixed size. A copy shares the elements, and may be read by another thread.
//
// Invariant: elements that were ever shared never change again.

#include <memory>
#include <vector>

namespace atolldb::crdt {

template <typename T>
class SharedVector {
 public:
  SharedVector() = default;
  explicit SharedVector(std::vector<T> elements) { own(std::move(elements)); }
  SharedVector(const SharedVector& other) : elements_(other.elements_), data_(other.data_) {
    other.is_own_ = false;
  }
  SharedVector(SharedVector&&) noexcept = default;
  SharedVector& operator=(const SharedVector& other) {
    if (this != &other) *this = SharedVector(other);
    return *this;
  }
  SharedVector& operator=(SharedVector&&) noexcept = default;
  ~SharedVector() = default;

  // The other functions require has_elements().
  bool has_elements() const { return elements_ != nullptr; }
  const std::vector<T>& all() const { return *elements_; }
  const T& operator[](size_t index) const { return data_[index]; }
  T& change(size_t index) {
    if (!is_own_) own(*elements_);
    return data_[index];
  }

 private:
  void own(std::vector<T> elements) {
    elements_ = std::make_shared<std::vector<T>>(std::move(elements));
    data_ = elements_->data();
    is_own_ = true;
  }

  std::shared_ptr<std::vector<T>> elements_;
  T* data_ = nullptr;  // This pointer and `is_own_` spare each access a cache miss in `elements_`.
  mutable bool is_own_ = false;
};

}  // namespace atolldb::crdt
