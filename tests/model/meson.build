# The executable specifications: short, deterministic runs with every random choice from a seed. Those of rings and expiry
# are slow: with --long they run more.
python = import('python').find_installation('python3')
# The specifications run none of the product's code, so tools/check runs them.
specifications = ['check', 'model']

test('model data', python, args: [files('data_model.py'), '--runs', '1500'], suite: specifications, timeout: 300)
test('model coordinator', python, args: [files('coordinator_model.py'), '--runs', '40'], suite: specifications, timeout: 300)
test('model weak', python, args: [files('weak_model.py'), '--runs', '40'], suite: specifications, timeout: 120)
test('model weak, more runs', python, args: [files('weak_model.py'), '--runs', '2000'], suite: ['long'], timeout: 900)
test('model forwarded reads', python, args: [files('forwarded_read_model.py'), '--runs', '60'], suite: specifications, timeout: 120)
test('model ring', python, args: [files('ring_model.py'), '--runs', '50'], suite: specifications, timeout: 300)
test('model ring, busy partition', python, args: [files('busy_ring_model.py')], suite: specifications, timeout: 120)
test('model ring, more runs', python, args: [files('ring_model.py'), '--runs', '300'], suite: ['long'], timeout: 900)
test('model files', python, args: [files('files_model.py'), '--runs', '5000'], suite: specifications, timeout: 120)
test('model regions', python, args: [files('regions_model.py'), '--runs', '1000'], suite: specifications, timeout: 120)
test('model retirement', python, args: [files('retirement_model.py')], suite: specifications, timeout: 120)
test('model folding', python, args: [files('folding_model.py'), '300'], suite: specifications, timeout: 240)
test('model folded totals', python, args: [files('folded_totals_model.py')], suite: specifications, timeout: 120)
test('model healing', python, args: [files('healing_model.py'), '--runs', '50'], suite: specifications, timeout: 120)
test('model healing, more runs', python, args: [files('healing_model.py'), '--runs', '3000'], suite: ['long'], timeout: 900)
test('model fitness', python, args: [files('fitness_model.py')], suite: specifications, timeout: 120)
test('model slots', python, args: [files('slots_model.py')], suite: specifications, timeout: 120)
test('model suspicion', python, args: [files('suspicion_model.py')], suite: specifications, timeout: 120)
test('model detours', python, args: [files('detour_model.py')], suite: specifications, timeout: 120)
test('model expiry', python, args: [files('expiry_model.py'), '--runs', '1500'], suite: specifications, timeout: 300)
test('model expiry, more runs', python, args: [files('expiry_model.py'), '--runs', '10000'], suite: ['long'], timeout: 900)
test('model clocks', python, args: [files('clock_model.py')], suite: specifications, timeout: 120)
test('model field TTLs', python, args: [files('field_ttl_model.py')], suite: specifications, timeout: 120)
test('model backup', python, args: [files('backup_model.py'), '300'], suite: specifications, timeout: 120)
test('model backup, more runs', python, args: [files('backup_model.py'), '9000'], suite: ['long'], timeout: 900)
test('model sorted sets', python, args: [files('zset_model.py')], suite: specifications, timeout: 120)
test('model basis', python, args: [files('basis_model.py')], suite: specifications, timeout: 120)
test('model kept TTLs', python, args: [files('kept_ttl_model.py')], suite: specifications, timeout: 120)
test('model sketches', python, args: [files('sketch_model.py')], suite: specifications, timeout: 120)
test('model arrivals', python, args: [files('arrival_model.py')], suite: specifications, timeout: 120)
test('model list versions', python, args: [files('list_versions_model.py')], suite: specifications, timeout: 120)
test('model lists', python, args: [files('list_model.py')], suite: specifications, timeout: 120)
test('model streams', python, args: [files('stream_model.py')], suite: specifications, timeout: 120)
test('model forms', python, args: [files('forms_model.py')], suite: specifications, timeout: 120)
test('model transactions', python, args: [files('transaction_model.py')], suite: specifications, timeout: 120)
test('model refusals', python, args: [files('refusal_model.py')], suite: specifications)
test('model reply records', python, args: [files('reply_record_model.py')], suite: specifications)
test('model pipelines', python, args: [files('pipeline_model.py')], suite: specifications)
test('model read-ahead', python, args: [files('read_ahead_model.py')], suite: specifications)
test('model receipts', python, args: [files('receipt_model.py')], suite: specifications, timeout: 120)
foreach name : ['group', 'order', 'scheduler', 'entry', 'delegation', 'wait', 'staged_sync', 'feed', 'notification', 'users', 'events']
  test('model ' + name, python, args: [files(name + '_model.py')], suite: specifications, timeout: 120)
endforeach
foreach name : ['group', 'order']
  test('model ' + name + ', larger', python, args: [files(name + '_model.py'), '--long'], suite: ['long'], timeout: 900)
endforeach
test('model removal order', python, args: [files('removal_order_model.py')], suite: specifications, timeout: 120)
test('model moves', python, args: [files('move_model.py')], suite: specifications, timeout: 120)
test('model pub/sub', python, args: [files('pubsub_model.py')], suite: specifications, timeout: 120)
test('model protection', python, args: [files('protection_model.py')], suite: specifications, timeout: 120)
test('model joins', python, args: [files('join_model.py')], suite: specifications)
test('model repair', python, args: [files('repair_model.py')], suite: specifications, timeout: 120)
test('model difference', python, args: [files('difference_model.py')], suite: specifications, timeout: 300)

expiry_replicas = executable('expiry_replicas', 'expiry_replicas.cc', dependencies: crdt_dep,
  cpp_args: ['-DATOLL_SLOW_CHECKS'], override_options: batch_options)
test('model expiry lockstep', python, args: [files('expiry_lockstep.py'), expiry_replicas, '1500'], suite: ['model'],
  timeout: 300)
