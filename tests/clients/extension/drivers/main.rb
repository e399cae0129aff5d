# The gem sqlite3 and Active Record. See test_extension_drivers.py.
def sqlite3
  require 'sqlite3'
  db = SQLite3::Database.new('shop.db')
  { run: ->(sql) { db.execute(sql) }, one: ->(sql) { db.get_first_value(sql) ? 1 : 0 },
    all: ->(sql) { db.execute(sql).size }, begin: -> { db.transaction }, commit: -> { db.commit },
    rollback: -> { db.rollback }, block: ->(*statements) { db.transaction { statements.each { db.execute(_1) } } } }
end

def rails
  require 'active_record'
  base = ActiveRecord::Base
  base.establish_connection(adapter: 'sqlite3', database: 'shop.db')
  { run: ->(sql) { base.connection.exec_insert(sql) }, one: ->(sql) { base.connection.select_value(sql) ? 1 : 0 },
    all: ->(sql) { base.connection.select_all(sql).length },
    block: ->(*statements) { base.transaction { statements.each { base.connection.exec_insert(_1) } } } }
end

verbs = send(ARGV[0])
$stdout.sync = true
$stdin.each_line(chomp: true) do |line|
  verb, *statements = line.split("\t")
  act = verbs.fetch(verb.to_sym)
  begin
    rows = act.call(*statements)
    puts "ok #{rows.is_a?(Integer) ? rows : 0}"
  rescue StandardError => e
    puts "error #{e.message.inspect}"
  end
end
