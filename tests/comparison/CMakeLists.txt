# Two tests for each program: see README.md. Those with the label comparison_quick run for every change.
set(quick_with_three changing_dataset lightning_same_loader shuffled_stream)
# The quick ones must fit into 10 minutes on two cores.
set(never_quick adafactor lightning_binary_network lightning_inner_optimizer lightning_iterable lightning_nan_validation
  lightning_pruning listed_batches previewed_batch small_shards sparse_tensors trainer_loss_parameters
  trainer_merged_adapter trl_dpo_reference)
file(GLOB programs CONFIGURE_DEPENDS programs/*.py)
foreach(program ${programs})
  get_filename_component(name ${program} NAME_WE)
  foreach(way one three)
    set(labels comparison slow)
    if((way STREQUAL one AND NOT name IN_LIST never_quick) OR name IN_LIST quick_with_three)
      list(APPEND labels comparison_quick)
    endif()
    set(processors 1)
    if(way STREQUAL three)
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
