rebalance_plan_files = files(
  'order.c',
  'place.c',
  'plan.c',
  'step.c',
)
tool_files += rebalance_plan_files + files(
  'bases.c',
  'first.c',
  'rebalance.c',
  'run.c',
)
