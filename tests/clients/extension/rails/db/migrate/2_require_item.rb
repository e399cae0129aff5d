class RequireItem < ActiveRecord::Migration[6.1]
  def change
    change_column_null :orders, :item, false
  end
end
