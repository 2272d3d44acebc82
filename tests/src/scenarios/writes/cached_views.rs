//! A cached view that shows each user their own rows.

use anyhow::Result;
use serde_json::Value;

use super::group::Group;
use super::user::{Answer, Port};

impl Group<'_> {
    /// The first user caches a view with `current_user()`. Then the second one writes, which makes Spark fill the cache
    /// again. Each must see their own rows only.
    ///
    /// # Errors
    /// If the view cannot be created, or a client hangs.
    pub(super) async fn read_cached_views(&mut self) -> Result<()> {
        let (orders, view) = (
            format!("{}_orders", self.tables),
            format!("{}_mine", self.tables),
        );
        let [ana, ben] = [0, 1].map(|user: usize| self.users[user].name.clone());
        let setup = [
            format!("CREATE TABLE {orders} (owner STRING, id INT) USING parquet"),
            format!("INSERT INTO {orders} VALUES ('{ana}', 1), ('{ben}', 2)"),
            format!("CREATE VIEW {view} AS SELECT * FROM {orders} WHERE owner = current_user()"),
            format!("CACHE TABLE {view}"),
        ];
        self.users[0].write_all(Port::PySpark, &setup).await?;
        let query = format!("SELECT id FROM {view} ORDER BY id");
        for port in Port::ALL {
            for (user, own) in [(0, [1, 3]), (1, [2, 4])] {
                let seen = self.users[user].read(port, &query).await?;
                let written = if port == Port::Rest { 1 } else { 2 };
                let rows = own.iter().take(written).map(|id| vec![Value::from(*id)]);
                let is_wrong = seen != Answer::Rows(rows.collect());
                let fault = is_wrong.then(|| format!("user {user} saw by {port:?} {seen:?}"));
                let kind = "a cached view with current_user()";
                self.count(kind, fault);
            }
            if port == Port::Rest {
                let insert = format!("INSERT INTO {orders} VALUES ('{ana}', 3), ('{ben}', 4)");
                self.users[1].write_all(port, &[insert]).await?;
            }
        }
        Ok(())
    }
}
