//! The methods that run statements, written once for `Database`, `Session`, `Transaction` and
//! `Statement`. Each type has `run_execute`, `run_query` and `run_stream`, which take the encoded
//! parameters.

/// Defines the methods. The arguments are: `self` and its type; `(sql)` if the methods take an SQL
/// text, else `()`; an expression that gives the SQL text; the lifetime of the returned
/// `RowStream`.
macro_rules! statement_methods {
    ($self:ident: $receiver:ty, ($($sql:ident)?), $text:expr, $stream:lifetime) => {
        /// Runs the statement and returns the number of changed rows and the last inserted row id.
        /// The SQL text may hold several statements. Each takes the next values from `params`, and
        /// the result is that of the last statement.
        ///
        /// A call with too few or too many values fails.
        pub async fn execute(
            $self: $receiver,
            $($sql: &str,)?
            params: impl $crate::IntoParams,
        ) -> Result<$crate::ExecResult, $crate::DriverError> {
            let (params, count) = $crate::types::params::encode_counted($text, params)?;
            $self.run_execute($($sql,)? params).await.map_err(|error| count.explain($text, error))
        }

        /// Runs one statement and collects its rows.
        pub async fn query(
            $self: $receiver,
            $($sql: &str,)?
            params: impl $crate::IntoParams,
        ) -> Result<$crate::Rows, $crate::DriverError> {
            let (params, count) = $crate::types::params::encode_counted($text, params)?;
            $self.run_query($($sql,)? params).await.map_err(|error| count.explain($text, error))
        }

        /// Runs one statement and returns its only row.
        ///
        /// # Errors
        ///
        /// [`DriverError::NotOneRow`](crate::DriverError::NotOneRow): there is no row, or there are
        /// several.
        pub async fn query_one(
            $self: $receiver,
            $($sql: &str,)?
            params: impl $crate::IntoParams,
        ) -> Result<$crate::Row, $crate::DriverError> {
            $self.query($($sql,)? params).await?.one()
        }

        /// Runs one statement and returns its only row, or `None` if there is no row.
        ///
        /// # Errors
        ///
        /// [`DriverError::NotOneRow`](crate::DriverError::NotOneRow): there are several rows.
        pub async fn query_optional(
            $self: $receiver,
            $($sql: &str,)?
            params: impl $crate::IntoParams,
        ) -> Result<Option<$crate::Row>, $crate::DriverError> {
            $self.query($($sql,)? params).await?.optional()
        }

        /// Runs one statement and converts each row to a `T`. A struct takes columns by name, a
        /// tuple by position. For a plain type such as `i64`, the row must have one column. See
        /// [`Row::to`](crate::Row::to).
        ///
        /// # Errors
        ///
        /// [`DriverError::Row`](crate::DriverError::Row): a row does not fit `T`.
        pub async fn query_as<T: serde::de::DeserializeOwned>(
            $self: $receiver,
            $($sql: &str,)?
            params: impl $crate::IntoParams,
        ) -> Result<Vec<T>, $crate::DriverError> {
            $self.query($($sql,)? params).await?.to()
        }

        /// Runs one statement and converts each row with a function.
        pub async fn query_map<T>(
            $self: $receiver,
            $($sql: &str,)?
            params: impl $crate::IntoParams,
            row: impl FnMut(&$crate::Row) -> Result<T, $crate::DriverError>,
        ) -> Result<Vec<T>, $crate::DriverError> {
            $self.query($($sql,)? params).await?.map(row)
        }

        /// Runs one statement and returns its rows as they arrive. Nothing is retried after the
        /// first rows. If the stream is dropped early, the server stops the statement.
        pub async fn query_stream(
            $self: $receiver,
            $($sql: &str,)?
            params: impl $crate::IntoParams,
        ) -> Result<$crate::RowStream<$stream>, $crate::DriverError> {
            let (params, count) = $crate::types::params::encode_counted($text, params)?;
            $self.run_stream($($sql,)? params).await.map_err(|error| count.explain($text, error))
        }
    };
}

pub(super) use statement_methods;
