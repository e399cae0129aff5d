class CreateOrders < ActiveRecord::Migration[6.1]
  def change
    create_table :orders do |table|
      table.integer :number
      table.text :item
    end
  end
end
