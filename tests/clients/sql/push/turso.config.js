export default { dialect: 'turso', schema: 'columns.js', out: process.env.OUT, dbCredentials: { url: process.env.DATABASE_URL } };
