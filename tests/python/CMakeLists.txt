# python_test(NAME ARGS... PROCESSORS N [ENVIRONMENT FOLDER]): ARGS are for the Python of the environment, by default
# that of `./dev tools python`. Skipped where there is none. PROCESSORS: cores that the test keeps busy.
function(python_test name)
  cmake_parse_arguments(PARSE_ARGV 1 ARG "" "PROCESSORS;ENVIRONMENT" "")
  if(NOT ARG_ENVIRONMENT)
    set(ARG_ENVIRONMENT ${GRAPEVINE_PYTHON})
  endif()
  set(package torch)
  if(name MATCHES "cuda|finetune|lightning|loops|schedule_free|stream|trainer")
    set(package transformers)
  endif()
  if(name MATCHES "^submit_(cluster|connection|follow|job|kubeconfig)_test$")
    set(package urllib3)
  endif()
  set(labels python)
  set(quick arguments buffer chief children compat epochs examples frozen import joining layers master_weights
    new_schedulers order passes recovery repeats saves schedules sigterm stage step_rates steps submit_folder
    submit_start sync tensors turns wheel)
  list(TRANSFORM quick APPEND _test)
  if(NOT name IN_LIST quick)
    list(APPEND labels slow)
  endif()
  add_test(NAME python_${name}
    COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/in_environment.py "${ARG_ENVIRONMENT}" ${package}
      ${ARG_UNPARSED_ARGUMENTS}
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
  set_tests_properties(python_${name} PROPERTIES
    TIMEOUT 900 SKIP_RETURN_CODE 77 LABELS "${labels}" PROCESSORS ${ARG_PROCESSORS})
endfunction()

# Each *_test.py is a test of its own: with the package from the source, and the programs just built. Those that
# keep several cores busy are named here. Some run again with earlier frameworks, or the oldest PyTorch
# (`./dev tools oldest`).
set(on_two_cores churn cuda effective_workers ending ending_trainer examples finetune group learning lightning loops
  run schedule_free_trainer step_loop stream_ranks thin_links trainer trainer_command trainer_ranks wheel)
list(TRANSFORM on_two_cores APPEND _test)
file(GLOB files CONFIGURE_DEPENDS *_test.py)
foreach(file ${files})
  get_filename_component(name ${file} NAME_WE)
  set(processors 1)
  if(name IN_LIST on_two_cores)
    set(processors 2)
  endif()
  python_test(${name} ${file} PROCESSORS ${processors})
  set(tests python_${name})
  if(name MATCHES "^(buffer|compat|epochs|frozen|master_weights|run|schedules|state)_test$")
    python_test(oldest_${name} ${file} PROCESSORS ${processors} ENVIRONMENT "${GRAPEVINE_PYTHON}-oldest")
    list(APPEND tests python_oldest_${name})
  endif()
  if(name MATCHES "^(lightning|trainer)(_steps)?_test$")
    python_test(earlier_${name} ${file} PROCESSORS ${processors} ENVIRONMENT "${GRAPEVINE_PYTHON}-earlier")
    list(APPEND tests python_earlier_${name})
  endif()
  set_tests_properties(${tests} PROPERTIES ENVIRONMENT
    "PYTHONPATH=${PROJECT_SOURCE_DIR}/python;GRAPEVINE_WORKER=$<TARGET_FILE:grapevine-worker>;GRAPEVINE_PROGRAMS=${PROJECT_BINARY_DIR};GRAPEVINE_WHEELS=${PROJECT_SOURCE_DIR}/build/wheel;GRAPEVINE_KUBERNETES=${GRAPEVINE_KUBERNETES}")
endforeach()
