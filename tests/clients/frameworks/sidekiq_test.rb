# Sidekiq with a process at each node, and clients at all of them. Usage: ruby sidekiq_test.rb PORT...
require 'sidekiq'
require 'sidekiq/api'
require 'tmpdir'

Redis.sadd_returns_boolean = false # it warns otherwise
URLS = ARGV.map { |port| "redis://#{ENV['LOGIN']}127.0.0.1:#{port}" }

def wait_for(what)
  deadline = Time.now + 60
  until yield
    raise "waited 60 s for: #{what}" if Time.now > deadline
    sleep 0.02
  end
end

def check(got, expected)
  raise "#{got.inspect} instead of #{expected.inspect}" if got != expected
end

def work(folder)
  notes = -> { File.readlines(ENV['NOTES'], chomp: true) }
  clients = URLS.map { |url| Sidekiq::Client.new(ConnectionPool.new { Redis.new(url: url) }) }
  Sidekiq.redis = { url: URLS[0] }
  after = Time.now.to_f + 0.5
  clients[1].push('class' => 'Late', 'args' => [after], 'at' => after)
  clients[2].push('class' => 'Weak', 'args' => ["#{folder}/ready"])
  30.times { |n| clients[n % clients.size].push('class' => 'Plain', 'args' => [n]) }
  clients[0].push_bulk('class' => 'Plain', 'args' => (30...60).map { |n| [n] })
  wait_for('the jobs') { notes.call.size == 62 && Sidekiq::RetrySet.new.size == 1 }
  check(Sidekiq::RetrySet.new.first.item['error_message'], 'not yet')
  File.write("#{folder}/ready", '')
  Sidekiq::RetrySet.new.retry_all
  wait_for('the job that had failed') { notes.call.include?('weak true') }
  check(notes.call.sort, ['late true', 'weak false', 'weak true', *60.times.map { |n| "plain #{n}" }].sort)
  check([Sidekiq::Queue.new.size, Sidekiq::RetrySet.new.size, Sidekiq::ScheduledSet.new.size], [0, 0, 0])
  wait_for('a process at each node') { Sidekiq::ProcessSet.new.size == URLS.size }
end

Dir.mktmpdir('holdfast-sidekiq-') do |folder|
  ENV['NOTES'] = "#{folder}/notes"
  File.write(ENV['NOTES'], '')
  log = "#{folder}/log"
  processes = URLS.map do |url|
    spawn({ 'REDIS_URL' => url }, 'sidekiq', '-r', "#{__dir__}/sidekiq_app.rb", '-c', '4', %i[out err] => [log, 'a'])
  end
  begin
    work(folder)
  rescue StandardError
    warn "--- the workers, last lines\n#{File.readlines(log).last(40).join}"
    raise
  ensure
    processes.each { |pid| Process.kill('KILL', pid) }
    processes.each { |pid| Process.wait(pid) }
  end
end
puts 'Sidekiq: 60 jobs once each, a late one, one that fails and is tried again'
