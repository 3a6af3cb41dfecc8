# Each *_test.py is a test of its own, with the package from the source and the programs just built. Its first line may
# have labels, which ../README.md explains.
set(known_labels slow each_change frameworks two_cores also_oldest also_earlier)

# python_test(NAME FILE ENVIRONMENT LABEL...): skipped unless `./dev tools` has made that environment.
function(python_test name file environment)
  set(package pytest)
  if(frameworks IN_LIST ARGN OR environment MATCHES "-earlier$")
    set(package transformers)
  endif()
  set(processors 1)
  if(two_cores IN_LIST ARGN)
    set(processors 2)
  endif()
  set(labels python ${ARGN})
  add_test(NAME ${name}
    COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/in_environment.py "${environment}" ${package} -m pytest ${file}
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES TIMEOUT 900 SKIP_RETURN_CODE 77 LABELS "${labels}" PROCESSORS ${processors}
    ENVIRONMENT "GRAPEVINE_PROGRAMS=${PROJECT_BINARY_DIR};GRAPEVINE_KUBERNETES=${GRAPEVINE_KUBERNETES}")
endfunction()

file(GLOB files CONFIGURE_DEPENDS *_test.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${files})
foreach(file ${files})
  get_filename_component(name ${file} NAME_WE)
  file(STRINGS ${file} labels REGEX "^# labels: " LIMIT_COUNT 1)
  string(REPLACE "# labels: " "" labels "${labels}")
  separate_arguments(labels)
  foreach(label ${labels})
    if(NOT label IN_LIST known_labels)
      message(SEND_ERROR "${file}: a label must be one of ${known_labels}, got ${label}")
    endif()
  endforeach()
  python_test(python_${name} ${file} "${GRAPEVINE_PYTHON}" ${labels})
  list(REMOVE_ITEM labels each_change)
  foreach(versions oldest earlier)
    if(also_${versions} IN_LIST labels)
      python_test(python_${versions}_${name} ${file} "${GRAPEVINE_PYTHON}-${versions}" slow ${labels})
    endif()
  endforeach()
endforeach()
