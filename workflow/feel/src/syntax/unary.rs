//! Unary tests: the input entries of decision tables, and the right side of `in`.

use super::node::{Node, NodeId};
use super::parser::{ImplicitOperand, ParseResult, Parser};

impl Parser<'_> {
    /// Parses an input entry of a decision table.
    pub(crate) fn unary_tests(&mut self) -> ParseResult<NodeId> {
        self.implicit_operand = ImplicitOperand::Input;
        self.skip_blanks();
        if self.at == self.source.len() || self.rest().trim_end() == "-" {
            self.at = self.source.len();
            return Ok(self.push(Node::Boolean(true)));
        }
        let start = self.at;
        if self.take_keyword("not") && self.take("(") {
            let negated = self.positive_tests().and_then(|tests| self.expect(")").map(|()| tests));
            self.skip_blanks();
            if let (Ok(tests), true) = (negated, self.at == self.source.len()) {
                return Ok(self.push(Node::Not(tests)));
            }
        }
        self.at = start;
        self.positive_tests()
    }

    fn positive_tests(&mut self) -> ParseResult<NodeId> {
        let first = self.positive_test()?;
        if !self.take(",") {
            return Ok(first);
        }
        let mut tests = vec![first];
        loop {
            tests.push(self.positive_test()?);
            if !self.take(",") {
                break;
            }
        }
        let tests = self.push_list(&tests);
        Ok(self.push(Node::AnyOf(tests)))
    }

    fn positive_test(&mut self) -> ParseResult<NodeId> {
        let expression = self.expression()?;
        Ok(self.as_test(expression, true))
    }

    /// Comparisons and ranges already test the input. Other expressions are compared with it.
    fn as_test(&mut self, expression: NodeId, may_be_last: bool) -> NodeId {
        match self.syntax.node(expression) {
            Node::InputCompare { .. } | Node::InputInRange(_) => expression,
            Node::Boolean(value) if may_be_last && self.at_end() => self.push(Node::InputIs(value)),
            _ => self.push(Node::Test(expression)),
        }
    }

    fn at_end(&mut self) -> bool {
        self.skip_blanks();
        self.at == self.source.len()
    }

    /// Parses the right side of `in`: tests in brackets, or one test that ends before `and` and `or`.
    pub(super) fn tests_of_in(&mut self) -> ParseResult<NodeId> {
        let implicit_operand = std::mem::replace(&mut self.implicit_operand, ImplicitOperand::InValue);
        let tests = self.tests_inside_of_in();
        self.implicit_operand = implicit_operand;
        tests
    }

    fn tests_inside_of_in(&mut self) -> ParseResult<NodeId> {
        self.skip_blanks();
        if self.peek_byte() == b'(' {
            return self.bracketed_tests();
        }
        // The operand can be a further `in`.
        self.enter()?;
        let operand = self.comparison();
        self.leave();
        Ok(self.as_test(operand?, true))
    }

    /// Parses `(t1, t2)`, or a range that excludes its start: `(1..5]`.
    fn bracketed_tests(&mut self) -> ParseResult<NodeId> {
        self.at += 1;
        let first = self.expression()?;
        self.skip_blanks();
        if self.rest().starts_with("..") {
            let range = self.range_after(false, first)?;
            return Ok(self.bare_range_as_test(range));
        }
        let mut tests = vec![self.as_test(first, false)];
        while self.take(",") {
            tests.push(self.positive_test()?);
        }
        self.expect(")")?;
        if let [single] = tests[..] {
            return Ok(single);
        }
        let tests = self.push_list(&tests);
        Ok(self.push(Node::AnyOf(tests)))
    }
}
