#include "cli/output/line_buffer.h"

#include <algorithm>
#include <charconv>
#include <utility>

namespace grapevine::output {
namespace {

constexpr char kEscape = '\x1b';
constexpr std::string_view kResetColour = "\x1b[0m";
constexpr size_t kLongestEscape = 2048;
constexpr size_t kLongestLine = 65536;
constexpr size_t kMostRowsMoved = 100;
constexpr int kKeptCalls = 20;

// `sequence` starts with the escape character.
bool IsComplete(std::string_view sequence) {
  if (sequence.size() < 2) return false;
  if (sequence.size() >= kLongestEscape) return true;
  const char last = sequence.back();
  if (sequence[1] == '[') return sequence.size() > 2 && last >= '@' && last <= '~';
  if (sequence[1] == ']') return last == '\a' || sequence.ends_with("\x1b\\");
  return last < ' ' || last > '/';
}

// A colour must not extend to the next line, which may be another worker's.
std::string WithColourReset(std::string line) {
  if (line.contains(kEscape) && !line.ends_with(kResetColour)) {
    line += kResetColour;
  }
  return line;
}

}  // namespace

std::vector<std::string> LineBuffer::Add(std::string_view text) {
  first_row_ = top_row_ = row_;
  for (const char c : text) AddCharacter(c);
  if (top_row_ < first_row_) {
    kept_rows_ = first_row_ - top_row_;
    kept_calls_ = kKeptCalls;
  } else if (kept_calls_ > 0 && --kept_calls_ == 0) {
    kept_rows_ = 0;
  }
  std::vector<std::string> lines(std::min(top_row_, row_ - std::min(row_, kept_rows_)));
  for (std::string& line : lines) {
    line = WithColourReset(std::move(rows_.front()));
    rows_.pop_front();
  }
  row_ -= lines.size();
  return lines;
}

std::vector<std::string> LineBuffer::Unfinished() const {
  size_t count = rows_.size();
  while (count > row_ &&
         WithoutEscapes(rows_[count - 1]).find_first_not_of(' ') == std::string::npos) {
    --count;
  }
  std::vector<std::string> lines;
  lines.reserve(count);
  for (size_t i = 0; i < count; ++i) lines.push_back(WithColourReset(rows_[i]));
  return lines;
}

std::vector<std::string> LineBuffer::Flush() {
  std::vector<std::string> lines = Unfinished();
  *this = {};
  return lines;
}

void LineBuffer::AddCharacter(char c) {
  if (c == '\n') {
    escape_.clear();
    MoveDown();
  } else if (c == kEscape || !escape_.empty()) {
    escape_ += c;
    if (IsComplete(escape_)) ApplyEscape(std::exchange(escape_, ""));
  } else if (c == '\r') {
    replaces_ = true;
  } else if (c == '\b') {
    std::string& row = rows_[row_];
    while (!row.empty() && (row.back() & 0xC0) == 0x80) row.pop_back();  // the rest of a character
    if (!row.empty()) row.pop_back();
  } else if (c == '\t' || static_cast<unsigned char>(c) >= ' ') {
    Write({&c, 1});
  }
}

void LineBuffer::ApplyEscape(std::string_view sequence) {
  if (sequence[1] != '[') return;
  size_t number = 0;
  std::from_chars(sequence.data() + 2, sequence.data() + sequence.size(), number);
  const size_t rows = std::clamp<size_t>(number, 1, kMostRowsMoved);
  switch (sequence.back()) {
    case 'm':
      if (!replaces_ || sequence != kResetColour) Write(sequence);
      break;
    case 'A':
    case 'F':
      for (size_t i = 0; i < rows; ++i) MoveUp();
      break;
    case 'B':
    case 'E':
      for (size_t i = 0; i < rows; ++i) MoveDown();
      break;
    case 'G':
      replaces_ = replaces_ || number <= 1;
      break;
    case 'J':
      rows_.resize(row_ + 1);
      [[fallthrough]];
    case 'K':
      if (replaces_ || number == 2) rows_[row_].clear();
      break;
    default:
      break;
  }
}

void LineBuffer::Write(std::string_view text) {
  if (!replaces_ && rows_[row_].size() >= kLongestLine) MoveDown();
  if (std::exchange(replaces_, false)) rows_[row_].clear();
  rows_[row_] += text;
}

void LineBuffer::MoveDown() {
  if (++row_ == rows_.size()) rows_.emplace_back();
  replaces_ = true;
}

// A line that was returned as final cannot change, so a new one takes its place.
void LineBuffer::MoveUp() {
  replaces_ = true;
  if (row_ > 0) {
    top_row_ = std::min(top_row_, --row_);
  } else if (first_row_ < kMostRowsMoved) {
    rows_.emplace_front();
    ++first_row_;
  }
}

std::string WithoutEscapes(std::string_view text) {
  std::string plain;
  std::string escape;
  for (const char c : text) {
    if (c == '\n' || (c != kEscape && escape.empty())) {
      plain += c;
      escape.clear();
    } else if (IsComplete(escape += c)) {
      escape.clear();
    }
  }
  return plain;
}

}  // namespace grapevine::output
