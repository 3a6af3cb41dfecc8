# The tests of each program: see README.md. These run for every change, one for each kind of training loop.
set(each_change one_accelerate_accumulation one_language_model_by_steps one_lightning_plateau one_resumed_epochs
  one_trainer_best_model one_trl_sft ddp_batch_norm_classifier ddp_lightning_accumulation three_changing_dataset
  three_lightning_same_loader)
file(GLOB programs CONFIGURE_DEPENDS programs/*.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${programs})
foreach(program ${programs})
  get_filename_component(name ${program} NAME_WE)
  file(STRINGS ${program} without_ddp REGEX "^# no ddp: ")
  set(ways one three)
  if(NOT without_ddp)
    list(APPEND ways ddp)
  endif()
  foreach(way ${ways})
    set(labels comparison slow)
    if(${way}_${name} IN_LIST each_change)
      list(APPEND labels each_change)
    endif()
    set(processors 1)
    if(NOT way STREQUAL one)
      set(processors 2)
    endif()
    add_test(NAME comparison_${way}_${name}
      COMMAND python3 -B ${PROJECT_SOURCE_DIR}/tests/python/in_environment.py "${GRAPEVINE_PYTHON}" transformers
        ${CMAKE_CURRENT_SOURCE_DIR}/compare.py ${way} ${name})
    set_tests_properties(comparison_${way}_${name} PROPERTIES
      TIMEOUT 900 SKIP_RETURN_CODE 77 LABELS "${labels}" PROCESSORS ${processors} ENVIRONMENT
      "PYTHONPATH=${PROJECT_SOURCE_DIR}/python;GRAPEVINE_WORKER=$<TARGET_FILE:grapevine-worker>;GRAPEVINE_PROGRAMS=${PROJECT_BINARY_DIR}")
  endforeach()
endforeach()
