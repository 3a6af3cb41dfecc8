#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <vector>

namespace grapevine::output {

// Splits a program's output into lines, as a terminal would show them. Progress bars rewrite their
// lines with carriage returns and cursor movements. Colours are kept; all other escape sequences
// and control characters are dropped. Thread-compatible.
class LineBuffer {
 public:
  // Call this several times a second, also without text. Returns the lines that are final. That is
  // one call after their line break, because nested progress bars move the cursor up again.
  std::vector<std::string> Add(std::string_view text);
  // The lines that may still change.
  std::vector<std::string> Unfinished() const;
  // Returns the unfinished lines and forgets them.
  std::vector<std::string> Flush();

 private:
  void AddCharacter(char c);
  void ApplyEscape(std::string_view sequence);
  void Write(std::string_view text);
  void MoveDown();
  void MoveUp();

  std::deque<std::string> rows_{""};
  size_t row_ = 0;        // of the cursor
  bool replaces_ = true;  // the cursor is at the start of its row, so new text replaces the row
  std::string escape_;    // an incomplete escape sequence
  size_t first_row_ = 0;  // where the cursor was when the current call began
  size_t top_row_ = 0;    // the highest since then
  size_t kept_rows_ = 0;  // above the cursor, which were rewritten recently
  int kept_calls_ = 0;    // until these count as final
};

std::string WithoutEscapes(std::string_view text);

}  // namespace grapevine::output
