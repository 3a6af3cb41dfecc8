#include "api/yaml.h"

#include <algorithm>
#include <charconv>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "api/decimal.h"
#include "api/field_reader.h"
#include "base/text_file.h"
#include "fmt/format.h"
#include "yaml-cpp/eventhandler.h"
#include "yaml-cpp/yaml.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

constexpr int kMaxDepth = 64;
constexpr size_t kMaxTagShown = 60;  // a tag is ASCII, so it can be cut anywhere
constexpr int kMaxValues = 100'000;
constexpr size_t kMaxText = 4 * kMaxYamlBytes;  // of strings and keys
constexpr std::string_view kCoreTag = "tag:yaml.org,2002:";

constexpr std::string_view kNoBreakSpace = "\u00a0";  // comes with text copied from web pages

constexpr std::string_view kTooMuchText = "too much text once aliases are expanded";

bool OnlyOf(std::string_view text, std::string_view characters) {
  return !text.empty() && text.find_first_not_of(characters) == std::string_view::npos;
}

// An integer with an optional sign, in the base of its prefix: 010 and 0o10 are both 8.
std::optional<int64_t> ParseInteger(const std::string& text) {
  std::string_view digits = text;
  const bool negative = digits.starts_with('-');
  if (negative || digits.starts_with('+')) digits.remove_prefix(1);
  int base = 10;
  if (digits.size() > 2 && digits[0] == '0') {
    const char letter = digits[1];
    base = letter == 'x' || letter == 'X'   ? 16
           : letter == 'o' || letter == 'O' ? 8
           : letter == 'b' || letter == 'B' ? 2
                                            : 10;
    if (base != 10) digits.remove_prefix(2);
  }
  if (base == 10 && digits.starts_with('0') && OnlyOf(digits, "01234567")) base = 8;
  if (!OnlyOf(digits,
              std::string_view("0123456789abcdefABCDEF").substr(0, base == 16 ? 22 : base))) {
    return std::nullopt;
  }
  const std::string whole = fmt::format("{}{}", negative ? "-" : "", digits);
  int64_t value = 0;
  const char* const end = whole.data() + whole.size();
  const bool fits = std::from_chars(whole.data(), end, value, base).ec == std::errc();
  return fits ? std::optional(value) : std::nullopt;
}

// Reads an unquoted scalar as kubectl does, by YAML 1.1. Infinity and NaN stay strings: JSON has
// neither.
json ResolvePlain(const std::string& text) {
  static const std::map<std::string_view, json> kWords = [] {
    std::map<std::string_view, json> words;
    for (const char* word : {"", "~", "null", "Null", "NULL"}) words[word] = nullptr;
    for (const char* word :
         {"y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"}) {
      words[word] = true;
    }
    for (const char* word :
         {"n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"}) {
      words[word] = false;
    }
    return words;
  }();
  if (const auto word = kWords.find(text); word != kWords.end()) return word->second;
  if (!std::string_view("+-.0123456789").contains(text[0])) return text;
  std::string plain = text;
  if (text[0] != '.') std::erase(plain, '_');
  if (const std::optional<int64_t> number = ParseInteger(plain)) return *number;
  if (const std::optional<double> number = ParseDecimal(plain)) return *number;
  return text;
}

// Only an unquoted `<<` merges; in quotes it is an ordinary key.
bool IsMergeKey(const YAML::Node& key) { return key.Scalar() == "<<" && key.Tag() != "!"; }

absl::Status ErrorAt(const YAML::Mark& mark, int first_line, std::string_view what) {
  return absl::InvalidArgumentError(
      fmt::format("line {}, column {}: {}", first_line + mark.line + 1, mark.column + 1, what));
}

std::string TooDeep() { return fmt::format("nested deeper than {} levels", kMaxDepth); }

// A tab or a no-break space in the indentation of a line. That is no error within a quoted or a
// block scalar, and neither is a tab within brackets.
struct OddIndent {
  YAML::Mark mark;
  std::string_view text;  // from that character through the first visible byte

  bool is_tab() const { return text.starts_with('\t'); }
  absl::Status Error(int first_line) const {
    return ErrorAt(mark, first_line,
                   fmt::format("the indentation must be spaces, got a {}",
                               is_tab() ? "tab" : "no-break space (U+00A0)"));
  }
};

std::vector<OddIndent> FindOddIndents(std::string_view text) {
  std::vector<OddIndent> found;
  for (YAML::Mark mark; !text.empty(); ++mark.line) {
    std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(text.size(), line.size() + 1));
    mark.column = static_cast<int>(std::min(line.find_first_not_of(' '), line.size()));
    line.remove_prefix(mark.column);
    if (!line.starts_with('\t') && !line.starts_with(kNoBreakSpace)) continue;
    const size_t visible = std::min(line.find_first_not_of(" \t\u00a0"), line.size());
    found.push_back({mark, line.substr(0, visible + 1)});
  }
  return found;
}

// The parser's own words do not name these causes. It stops at a tab, but takes a no-break space
// for text, which may fail only in a later line.
absl::Status Explain(const YAML::Exception& error, std::string_view text, int first_line) {
  if (error.msg == YAML::ErrorMsg::BAD_FILE) return ErrorAt(error.mark, first_line, TooDeep());
  const bool is_json = text.find_first_not_of(" \t\n") == text.find('{');
  const std::vector<OddIndent> indents = FindOddIndents(text);
  for (const OddIndent& indent : indents) {
    if (indent.is_tab() && indent.mark.line == error.mark.line && !is_json) {
      return indent.Error(first_line);
    }
  }
  for (const OddIndent& indent : indents) {
    if (!indent.is_tab() && indent.mark.line <= error.mark.line) return indent.Error(first_line);
  }
  return ErrorAt(error.mark, first_line, error.msg);
}

// Expands aliases, so it limits the size of the result. Lives for one call of ParseYamlDocuments.
class Converter {
 public:
  // `first_line`: the line of the whole text where the document begins. Throws what the parser
  // does.
  absl::StatusOr<json> ConvertDocument(const std::string& text, int first_line) {
    first_line_ = first_line;
    no_break_indents_ = FindOddIndents(text);
    std::erase_if(no_break_indents_, [](const OddIndent& indent) { return indent.is_tab(); });
    return Convert(YAML::Load(text), 0);
  }

 private:
  absl::StatusOr<json> Convert(const YAML::Node& node, int depth) {
    if (depth > kMaxDepth) return Refuse(node, TooDeep());
    if (++values_ > kMaxValues) return Refuse(node, fmt::format("more than {} values", kMaxValues));
    switch (node.Type()) {
      case YAML::NodeType::Undefined:
      case YAML::NodeType::Null:
        return json(nullptr);
      case YAML::NodeType::Scalar:
        return ConvertScalar(node);
      case YAML::NodeType::Sequence:
        return ConvertSequence(node, depth);
      case YAML::NodeType::Map:
        return ConvertMapping(node, depth);
    }
    return Refuse(node, "unknown kind of node");
  }

  absl::Status Refuse(const YAML::Node& node, std::string_view what) const {
    return ErrorAt(node.Mark(), first_line_, what);
  }

  bool Fits(const std::string& text) { return (text_ += text.size()) <= kMaxText; }

  // An indentation of no-break spaces becomes part of an unquoted scalar.
  absl::Status CheckIndentOf(const YAML::Node& scalar) const {
    const auto next =
        std::ranges::lower_bound(no_break_indents_, scalar.Mark().line, {},
                                 [](const OddIndent& each) { return each.mark.line; });
    const bool contains = scalar.Tag() == "?" && next != no_break_indents_.end() &&
                          scalar.Scalar().contains(next->text);
    return contains ? next->Error(first_line_) : absl::OkStatus();
  }

  absl::StatusOr<json> ConvertScalar(const YAML::Node& node) {
    if (!Fits(node.Scalar())) return Refuse(node, kTooMuchText);
    if (absl::Status status = CheckIndentOf(node); !status.ok()) return status;
    const std::string& tag = node.Tag();
    // The parser marks quoted scalars with the tag "!".
    if (tag == "!" || tag == fmt::format("{}str", kCoreTag)) return json(node.Scalar());
    if (tag.empty() || tag == "?" || tag.starts_with(kCoreTag)) return ResolvePlain(node.Scalar());
    return Refuse(node, fmt::format("unknown tag {}", tag.substr(0, kMaxTagShown)));
  }

  absl::StatusOr<json> ConvertSequence(const YAML::Node& node, int depth) {
    json result = json::array();
    for (const YAML::Node& each : node) {
      absl::StatusOr<json> value = Convert(each, depth + 1);
      if (!value.ok()) return value.status();
      result.push_back(*std::move(value));
    }
    return result;
  }

  absl::StatusOr<json> ConvertMapping(const YAML::Node& node, int depth) {
    json result = json::object();
    std::set<std::string> own;  // keys that were not merged
    for (const auto& each : node) {
      if (!each.first.IsScalar()) return Refuse(node, "a key must be a scalar");
      const std::string& key = each.first.Scalar();
      if (!Fits(key)) return Refuse(node, kTooMuchText);
      if (absl::Status status = CheckIndentOf(each.first); !status.ok()) return status;
      const bool merges = IsMergeKey(each.first);
      if (!merges && !own.insert(key).second) {
        return Refuse(each.first, fmt::format("the key {} appears twice", Found(key)));
      }
      absl::StatusOr<json> value = Convert(each.second, depth + 1);
      if (!value.ok()) return value.status();
      if (!merges) {
        result[key] = *std::move(value);
      } else if (!Merge(*value, result)) {
        return Refuse(each.first, "the value of << must be a mapping or a list of mappings");
      }
    }
    return result;
  }

  // As kubectl does: in a mapping the later value wins, merged or not; in a list of mappings the
  // first one wins.
  static bool Merge(const json& source, json& result) {
    if (source.is_object()) {
      result.update(source);
      return true;
    }
    return source.is_array() && std::all_of(source.rbegin(), source.rend(), [&](const json& each) {
             return each.is_object() && Merge(each, result);
           });
  }

  int first_line_ = 0;
  std::vector<OddIndent> no_break_indents_;  // of the document
  int values_ = 0;
  size_t text_ = 0;
};

// Ignores all events.
class Listener final : public YAML::EventHandler {
 public:
  void OnDocumentStart(const YAML::Mark&) override {}
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnScalar(const YAML::Mark&, const std::string&, YAML::anchor_t,
                const std::string&) override {}
  void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                  YAML::EmitterStyle::value) override {}
  void OnMapEnd() override {}
};

// Does not load all documents to count them: for some texts that never ends, because the parser
// finds an empty document again and again.
bool HasSecondDocument(const std::string& text) {
  std::istringstream stream(text);
  YAML::Parser parser(stream);
  Listener listener;
  return parser.HandleNextDocument(listener) && parser.HandleNextDocument(listener);
}

struct Document {
  std::string text;
  int first_line = 0;
};

bool IsMarker(std::string_view line, std::string_view marker) {
  return line.starts_with(marker) &&
         (line.size() == marker.size() || line.find_first_of(" \t\r") == marker.size());
}

// Splits where a line begins with `---` or `...`, which ends a document even within quotes.
// Comments and directives before a `---` belong to the document after it.
std::vector<Document> SplitDocuments(std::string_view text) {
  std::vector<Document> documents(1);
  bool begun = false;
  const auto cut = [&](int line) {
    documents.push_back({.first_line = line});
    begun = false;
  };
  for (int line = 0; !text.empty(); ++line) {
    const std::string_view whole = text.substr(0, text.find('\n'));
    const size_t first = whole.find_first_not_of(" \t\r");
    const bool start = IsMarker(whole, "---");
    if (start && begun) cut(line);
    const bool empty = first == std::string_view::npos || whole[first] == '#';
    begun = begun || start || !(empty || whole[0] == '%');
    documents.back().text += text.substr(0, whole.size() + 1);
    text.remove_prefix(std::min(text.size(), whole.size() + 1));
    if (IsMarker(whole, "...")) cut(line + 1);
  }
  return documents;
}

}  // namespace

absl::StatusOr<std::vector<json>> ParseYamlDocuments(std::string_view text) {
  if (text.size() > kMaxYamlBytes) {
    return absl::InvalidArgumentError(
        fmt::format("the YAML text has more than {} bytes", kMaxYamlBytes));
  }
  const absl::StatusOr<std::string> whole = DecodeTextFile(text);
  if (!whole.ok()) return whole.status();
  // The YAML parser does not check this.
  if (!IsUtf8(*whole)) return absl::InvalidArgumentError("the text is not UTF-8");
  std::vector<json> values;
  Converter converter;
  for (const Document& document : SplitDocuments(*whole)) {
    try {
      if (HasSecondDocument(document.text)) {
        return absl::InvalidArgumentError(fmt::format(
            "line {}: there is text after the end of the document", document.first_line + 1));
      }
      absl::StatusOr<json> value = converter.ConvertDocument(document.text, document.first_line);
      if (!value.ok()) return value.status();
      if (!value->is_null()) values.push_back(*std::move(value));
    } catch (const YAML::Exception& error) {
      return Explain(error, document.text, document.first_line);
    }
  }
  return values;
}

absl::StatusOr<json> ParseYaml(std::string_view text) {
  absl::StatusOr<std::vector<json>> documents = ParseYamlDocuments(text);
  if (!documents.ok()) return documents.status();
  if (documents->size() > 1) {
    return absl::InvalidArgumentError(
        fmt::format("expected one YAML document, got {}", documents->size()));
  }
  return documents->empty() ? json() : std::move(documents->front());
}

}  // namespace grapevine::api
