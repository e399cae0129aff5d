require "timeout"
require_relative "config/application"
require_relative "config/environment"

def in_thread(&block) = Thread.new { Order.connection_pool.with_connection(&block) }

Order.transaction do
  Order.place("first")
  @waiter = in_thread { Order.place("waited") }
  Thread.pass until !@waiter.alive? || @waiter.backtrace.to_a.grep(/holdfast.rb.*sleep/).any?
end
@waiter.join

# The pool gives the connection of the thread that has timed out to the next one.
Order.transaction do
  Order.place("second")
  in_thread do
    Timeout.timeout(0.2) { Order.place("late") }
  rescue Timeout::Error
    nil
  end.join
end
in_thread { Order.place("after") }.join
