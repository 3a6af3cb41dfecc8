#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>

#include "nlohmann/json.hpp"

namespace grapevine::api {

// For objects that a server wrote, whose fields may have any type: a field that is absent or of
// another type reads as empty.

// Null if there is none.
const nlohmann::json& Child(const nlohmann::json& object, const char* key);
std::string Text(const nlohmann::json& object, const char* key);
int64_t Integer(const nlohmann::json& object, const char* key);
// The first entry of the list `list` whose `key` is `value`; null if there is none.
const nlohmann::json& Entry(const nlohmann::json& object, const char* list, const char* key,
                            const std::string& value);

// Removes all other fields from a mapping.
void Keep(nlohmann::json& object, std::initializer_list<const char*> names);
// The field `name` if it is a mapping or a list, otherwise nullptr.
nlohmann::json* Inner(nlohmann::json& object, const char* name);

}  // namespace grapevine::api
