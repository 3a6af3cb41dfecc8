# Writes FILES as entries {"/NAME", "TEXT"} to OUTPUT, for C++ to include.
set(texts "")
foreach(file ${FILES})
  file(READ ${file} text)
  string(APPEND texts "{\"/${file}\", R\"file(${text})file\"},\n")
endforeach()
file(WRITE ${OUTPUT} "${texts}")
